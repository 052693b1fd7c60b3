package builtin

import (
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// elementLayout: an element has no value. Over a table it has the number of rows with it.
var (
	elementLayout  = statestore.Layout{}
	multisetLayout = statestore.Layout{Words: 1}
)

// families are the tables of all windows, named by the window's end.
type windowTables struct {
	rows     *statestore.Tables
	elements []*statestore.Tables
}

// open finds the families of a computation: that of the rows in the given space, those
// of elements in the ones behind it.
func (f *windowTables) open(v *statestore.View, space uint8, c *computation) (err error) {
	if f.rows, err = v.Tables(space, c.layout); err != nil {
		return err
	}
	layout := elementLayout
	if c.multisets {
		layout = multisetLayout
	}
	f.elements = make([]*statestore.Tables, c.elements)
	for i := range f.elements {
		if f.elements[i], err = v.Tables(space+elementSpace+uint8(i), layout); err != nil {
			return err
		}
	}
	return nil
}

// at makes g the groups of a window.
func (f *windowTables) at(end int64, g *aggfunc.Groups) {
	g.Table, g.Elements = f.rows.At(end), g.Elements[:0]
	for _, e := range f.elements {
		g.Elements = append(g.Elements, e.At(end))
	}
}

func (f *windowTables) drop(end int64) {
	f.rows.Drop(end)
	for _, e := range f.elements {
		e.Drop(end)
	}
}
