package columnar

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
)

// Constant produces columns of one repeated value by slicing a cached, immutable array.
type Constant struct {
	typ    Type
	add    func(*Buffer)
	cached arrow.Array
}

// NewConstant returns a Constant whose value is appended by add, such as (*Buffer).AppendNull.
func NewConstant(t Type, add func(*Buffer)) *Constant { return &Constant{typ: t, add: add} }

// Array returns a column of n values.
func (c *Constant) Array(n int) arrow.Array {
	if c.cached == nil || c.cached.Len() < n {
		b := NewBuffer(c.typ, max(n, 1024))
		for range max(n, 1024) {
			c.add(b)
		}
		c.cached = b.Array()
	}
	return array.NewSlice(c.cached, 0, int64(n))
}

// Integers wraps values as an Int64 or Timestamp column without copying.
func Integers(t Type, values []int64) arrow.Array {
	b := Buffer{Type: t, I64: values, n: len(values)}
	return b.Array()
}
