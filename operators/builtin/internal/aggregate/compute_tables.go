package aggregate

import (
	"slices"

	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// windowTables holds the state tables of a computation: a table of groups and the tables of elements for each window
// label. An operator without windows uses the label 0.
type windowTables struct {
	rows     *statestore.Tables
	elements []*statestore.Tables
	remover  prefixRemover
}

// open opens a computation's tables: groups in the given space, elements in the following spaces. family is the method
// Paged or Tables of a statestore.View.
func (f *windowTables) open(family func(uint8, statestore.Layout) (*statestore.Tables, error), space uint8, c *computation) (err error) {
	if f.rows, err = family(space, c.layout); err != nil {
		return err
	}
	f.elements = make([]*statestore.Tables, c.elements)
	for i := range f.elements {
		if f.elements[i], err = family(space+elementSpace+uint8(i), c.elementLayout(i)); err != nil {
			return err
		}
	}
	return nil
}

// elementLayout returns the layout of the i-th table of elements.
func (c *computation) elementLayout(i int) (l statestore.Layout) {
	counts := func(k call) bool { return k.plan.SuitsStreams && k.location.Element == i }
	if c.multisets || slices.ContainsFunc(c.calls, counts) || i >= c.elements-c.sharedSets {
		l.Words = 1 // a row count, or a bit per call
	}
	return l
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

// partial reports whether a window is partly on disk.
func (f *windowTables) partial(end int64) bool {
	partial := func(family *statestore.Tables) bool {
		t := family.Lookup(end)
		return t != nil && t.Partial()
	}
	return partial(f.rows) || slices.ContainsFunc(f.elements, partial)
}

// evictions returns a counter that changes whenever a table may have moved partly to disk.
func (f *windowTables) evictions() uint64 {
	n := f.rows.Evictions()
	for _, e := range f.elements {
		n += e.Evictions()
	}
	return n
}

// partitionsIn returns the given state partitions that have keys in t.
func partitionsIn(t *statestore.Table, partitions []int32) (found []int32, err error) {
	if len(partitions) == 0 {
		return nil, nil
	}
	if !t.Partial() { // a range would sort the table, and slow every later insert
		held := map[int32]bool{}
		for _, s := range t.Slots(nil) {
			held[t.Partition(s)] = true
		}
		return slices.DeleteFunc(slices.Clone(partitions), func(p int32) bool { return !held[p] }), nil
	}
	for _, p := range partitions {
		first, err := t.FetchRange(statestore.Span{Partition: p, Limit: 1}, nil)
		if err != nil {
			return nil, err
		}
		if len(first) > 0 {
			found = append(found, p)
		}
	}
	return found, nil
}
