package rows

import (
	"sync"
	"sync/atomic"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
)

// shortNulls holds the null columns of one type by their length. All decoders share them, since in a batch of a few
// rows the columns that nobody reads would otherwise cost more than the rest.
type shortNulls [128]atomic.Pointer[arrow.Array]

var shortNullsByType sync.Map // arrow.DataType to *shortNulls

// nulls stands in for an unwanted column.
type nulls struct {
	typ      columnar.Type
	constant *columnar.Constant
	short    *shortNulls // nil for a list, of which there is no fixed set of types
}

func newNulls(t columnar.Type) nulls {
	c := nulls{typ: t, constant: columnar.NewConstant(t, (*columnar.Buffer).AppendNull)}
	if t.Kind != columnar.List {
		short, _ := shortNullsByType.LoadOrStore(t.Arrow(), &shortNulls{})
		c.short = short.(*shortNulls)
	}
	return c
}

func (c *nulls) array(n int) arrow.Array {
	if c.short == nil || n >= len(c.short) {
		return c.constant.Array(n)
	}
	if a := c.short[n].Load(); a != nil {
		return *a
	}
	a := columnar.NullArray(c.typ, n)
	c.short[n].Store(&a)
	return a
}
