package columnar

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
)

// Constant makes columns in which every value is the same. They are cut from one that is
// kept, to which nothing ever writes.
type Constant struct {
	typ    Type
	add    func(*Buffer)
	cached arrow.Array
}

// NewConstant is a constant whose value add appends to a buffer, such as
// (*Buffer).AppendNull.
func NewConstant(t Type, add func(*Buffer)) *Constant { return &Constant{typ: t, add: add} }

// Array is a column of n values.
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

// Integers is a column of Int64 or Timestamp over values, which it refers to.
func Integers(t Type, values []int64) arrow.Array {
	b := Buffer{Type: t, I64: values, n: len(values)}
	return b.Array()
}
