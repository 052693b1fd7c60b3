package clickhouse

import (
	"errors"

	"github.com/millrace/millrace/connectors/internal/flat"
)

var (
	errNull     = errors.New("the value is null")
	errNullList = errors.New("the list is null, which an array cannot be; replace it with an empty one first")
)

// column collects the values of one column of a block.
type column struct {
	values *flat.Values
	typ    string // as it is sent
	scalar        // unless it has elem
	elem   *column

	nullable bool
	contents
	marked contents
}

// contents is what a column holds. It only grows, so a copy can restore an earlier state.
type contents struct {
	rows        uint64
	nulls, data []byte
}

// newColumn returns nil if a column of the type takes no such values.
func newColumn(v *flat.Values, typ string, dates dating) *column {
	switch name, args := call(typ); {
	case name == "LowCardinality" && len(args) == 1: // the server builds the dictionary
		return newColumn(v, args[0], dates)
	case name == "Nullable" && len(args) == 1:
		c := newColumn(v, args[0], dates)
		if c != nil {
			c.typ, c.nullable = "Nullable("+c.typ+")", true
		}
		return c
	case name == "Array" && len(args) == 1 && v.Elem != nil:
		if elem := newColumn(v.Elem, args[0], dates); elem != nil {
			return &column{values: v, typ: "Array(" + elem.typ + ")", elem: elem}
		}
	default:
		if s := scalarOf(v, name, args, dates); s.put != nil {
			return &column{values: v, typ: typ, scalar: s}
		}
	}
	return nil
}

// append adds a row's value. After an error the column must be rewound.
func (c *column) append(row int) (err error) {
	switch null := c.values.Null(row); {
	case null && c.nullable:
		c.appendZero()
		return nil
	case null && c.elem != nil:
		return errNullList
	case null:
		return errNull
	case c.elem != nil:
		for i, end := c.values.Range(row); i < end && err == nil; i++ {
			err = c.elem.append(i)
		}
		c.appendZero() // it ends the array
		return err
	case c.nullable:
		c.nulls = append(c.nulls, 0)
	}
	c.rows++
	c.data, err = c.put(c.data, row)
	return err
}

// appendZero adds a null if the column can hold one, and otherwise any valid value.
func (c *column) appendZero() {
	c.rows++
	if c.nullable {
		c.nulls = append(c.nulls, 1)
	}
	if c.elem != nil {
		c.data = le.AppendUint64(c.data, c.elem.rows)
	} else {
		c.data = append(c.data, c.zero...)
	}
}

// mark remembers the contents for rewind.
func (c *column) mark() {
	for ; c != nil; c = c.elem {
		c.marked = c.contents
	}
}

func (c *column) rewind() {
	for ; c != nil; c = c.elem {
		c.contents = contents{c.marked.rows, c.nulls[:len(c.marked.nulls)], c.data[:len(c.marked.data)]}
	}
}
