package aggregate

import (
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// An element has no value, except in a multiset, where it has a row count.
var (
	elementLayout  = statestore.Layout{}
	multisetLayout = statestore.Layout{Words: 1}
)

// windowTables holds the state tables of all windows, by window end.
type windowTables struct {
	rows     *statestore.Tables
	elements []*statestore.Tables
}

// open opens a computation's tables: groups in the given space, elements in the following ones.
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

// at sets g to the groups of a window.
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
