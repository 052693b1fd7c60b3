package bind

import (
	"fmt"
	"time"
	"unsafe"

	"github.com/millrace/millrace/operators/columnar"
)

// Scalar is one value outside a batch. Which field counts follows from the type of its Cell.
type Scalar struct {
	Null  bool
	Scale uint8 // of a decimal
	Int   int64 // also a bool as 0 or 1, microseconds since 1970, a date as in its column, or the units of a decimal
	Float float64
	Text  string // also bytes or JSON
}

// Cell reads and writes one column's field in Go values, for callers that have no batch. Its methods take
// the address of the whole value. It belongs to one goroutine.
type Cell struct {
	Elems []Cell // of a list; for a map, that of its keys and then those of its values

	*field
	slab    slab
	structs []slab // by link
	chunk   []byte // backs strings; only ever appended to
}

// Cells returns a Cell for each column of Schema.
func (l *Layout) Cells() []Cell {
	cells := make([]Cell, len(l.fields))
	for i := range cells {
		f := &l.fields[i]
		cells[i] = Cell{field: f, slab: newSlab(f.typ), structs: slabsOf(f.via)}
		if f.elem != nil {
			cells[i].Elems = f.elem.Cells()
		}
	}
	return cells
}

// Kind returns the kind of the column.
func (c *Cell) Kind() columnar.Kind { return c.column.Type.Kind }

// place returns the address for a new value of the field.
func (c *Cell) place(base unsafe.Pointer) unsafe.Pointer {
	p := unsafe.Add(follow(c.via, base), c.offset)
	if !c.pointer {
		return p
	}
	value := c.slab.next()
	*(*unsafe.Pointer)(p) = value
	return value
}

// find returns the address of the field's value, or nil if it is null.
func (c *Cell) find(base unsafe.Pointer) unsafe.Pointer {
	if base = follow(c.via, base); base == nil {
		return nil
	}
	if c.pointer {
		return *(*unsafe.Pointer)(unsafe.Add(base, c.offset))
	}
	return unsafe.Add(base, c.offset)
}

// SetNull makes the field nil, and fails if that does not stand for null.
func (c *Cell) SetNull(base unsafe.Pointer) error {
	if !c.storeNull(unsafe.Add(follow(c.via, base), c.offset)) {
		return c.where.errorf("null does not fit %s; %s", c.typ, c.where.nullRemedy())
	}
	return nil
}

// Set copies a value that is not null into the field, unless that is a list.
func (c *Cell) Set(base unsafe.Pointer, v Scalar) error {
	p := c.place(base)
	if c.conversion != nil {
		if err := c.conversion.set(p, v); err != nil {
			return c.where.errorf("the value does not fit %s: %w", c.typ, err)
		}
		return nil
	}
	switch c.Kind() {
	case columnar.Int64:
		if least, greatest := c.integer.bounds(); v.Int < least || v.Int > greatest {
			return c.where.errorf("%d does not fit %s", v.Int, c.typ)
		}
		c.integer.store(p, v.Int)
	case columnar.Float64:
		if !c.storeFloat(p, v.Float) {
			return c.where.errorf("%v does not fit %s", v.Float, c.typ)
		}
	case columnar.Bool:
		*(*bool)(p) = v.Int != 0
	case columnar.Timestamp:
		*(*time.Time)(p) = time.UnixMicro(v.Int).UTC()
	case columnar.Date:
		*(*Date)(p) = Date(v.Int / columnar.MillisPerDay)
	case columnar.Decimal:
		*(*Decimal)(p) = Decimal{v.Int, v.Scale}
	case columnar.String:
		*(*string)(p) = c.copyText(v.Text)
	default:
		*(*[]byte)(p) = []byte(v.Text)
	}
	return nil
}

// chunkBytes is small, since a string that a program keeps holds its whole chunk.
const chunkBytes = 1 << 10

// copyText is strings.Clone with one allocation for many short strings.
func (c *Cell) copyText(s string) string {
	if len(s) > cap(c.chunk)-len(c.chunk) {
		c.chunk = make([]byte, 0, max(len(s), chunkBytes))
	}
	from := len(c.chunk)
	c.chunk = append(c.chunk, s...)
	return unsafe.String(unsafe.SliceData(c.chunk[from:]), len(s))
}

// Get returns the field, unless it is a list; a decimal at the given scale. Text is valid until the field
// changes. It fails if no column can hold the value.
func (c *Cell) Get(base unsafe.Pointer, scale uint8) (v Scalar, err error) {
	p := c.find(base)
	if p == nil {
		return Scalar{Null: true}, nil
	}
	if c.conversion != nil {
		return c.getConverted(p)
	}
	switch c.Kind() {
	case columnar.Int64:
		if v.Int = c.integer.load(p); v.Int < 0 && !c.integer.signed {
			err = fmt.Errorf("%d does not fit int64", uint64(v.Int))
		}
	case columnar.Float64:
		if c.integer.size == 8 {
			v.Float = *(*float64)(p)
		} else {
			v.Float = float64(*(*float32)(p))
		}
	case columnar.Bool:
		v.Int = int64(*(*uint8)(p))
	case columnar.Timestamp:
		v.Int, err = microsOf(*(*time.Time)(p))
	case columnar.Date:
		v.Int, err = (*Date)(p).inColumn()
	case columnar.Decimal:
		v.Int, err = (*Decimal)(p).unitsAt(scale)
	default:
		v.Text = *(*string)(p) // a slice of bytes begins like a string
		v.Text, err = checkText(c.Kind(), v.Text)
		if c.Kind() == columnar.JSON {
			v.Null = v.Text == "" || v.Text == "null"
		}
	}
	if err != nil {
		return v, c.where.errorf("%w", err)
	}
	return v, nil
}

func (c *Cell) getConverted(p unsafe.Pointer) (Scalar, error) {
	v, err := c.conversion.get(p)
	if err == nil {
		v.Text, err = checkText(c.Kind(), v.Text)
	}
	if err != nil {
		return v, c.where.errorf("%w", err)
	}
	return v, nil
}

// List is the slice in a field, or the entries of its map in any order.
type List struct {
	slice
	size uintptr
}

// Len returns the number of elements.
func (l List) Len() int { return l.len }

// At returns the address of an element, for Cell.Elems.
func (l List) At(i int) unsafe.Pointer { return l.at(i, l.size) }

// MakeList returns n zero elements, to be filled and passed to SetList.
func (c *Cell) MakeList(n int) List { return List{makeSlice(c.list, n), c.list.Elem().Size()} }

// SetList sets the field, a slice or a map.
func (c *Cell) SetList(base unsafe.Pointer, l List) { c.storeList(c.place(base), l.slice) }

// List returns the field's elements, or false for a nil pointer.
func (c *Cell) List(base unsafe.Pointer) (List, bool) {
	if p := c.find(base); p != nil {
		return List{c.loadList(p), c.list.Elem().Size()}, true
	}
	return List{}, false
}
