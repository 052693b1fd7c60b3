package aggregate

import (
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// hoppingElements implements count_distinct for hopping windows by counting the current
// window's panes that contain each element. An element costs one lookup when its pane
// enters the window and one when it leaves.
type hoppingElements struct {
	distinct []*aggfunc.Distinct  // in the order of their tables of elements
	groups   *statestore.Tables   // per key: panes that have it, then a distinct count per function
	seen     []*statestore.Tables // per function and element: panes that have it
	entered  int64                // the last pane that has entered the window

	pane     aggfunc.Groups
	src, dst []statestore.Slot
	group    []statestore.Slot
	key      []byte
	kinds    []columnar.Kind // of the grouping key
}

func newHoppingElements(v *statestore.View, c *computation, accs []aggfunc.Accumulator) (e *hoppingElements, err error) {
	e = &hoppingElements{entered: columnar.MinTime, kinds: c.key}
	e.distinct, _ = splitDistinct(accs)
	if e.groups, err = v.Tables(paneSpace, statestore.Layout{Words: 1 + len(e.distinct)}); err != nil {
		return nil, err
	}
	for i := range e.distinct {
		seen, err := v.Tables(uint8(paneSpace+elementSpace+i), statestore.Layout{Words: 1})
		if err != nil {
			return nil, err
		}
		e.seen = append(e.seen, seen)
	}
	return e, nil
}

// count writes a window's distinct counts into its results, once all its panes have been added.
// whole holds the windows that have tables of their own.
func (e *hoppingElements) count(whole *windowTables, label int64, result *statestore.Table) error {
	e.entered = label
	old := whole.rows.Lookup(label) != nil
	if old {
		if err := e.move(whole, label, 1); err != nil {
			return err
		}
	}
	e.src = result.Slots(e.src[:0])
	e.dst = slices.Grow(e.dst[:0], len(e.src))[:len(e.src)]
	groups := e.groups.At(0)
	if err := groups.UpsertFrom(result, e.src, e.dst); err != nil {
		return err
	}
	to, from := result.Words(), groups.Words()
	for j, slot := range e.src {
		for i, d := range e.distinct {
			to[slot+d.CountWord()] = from[int(e.dst[j])+1+i]
		}
	}
	if old {
		return e.move(whole, label, -1)
	}
	return nil
}

// move adds a pane to the window (by = 1) or removes it (by = -1).
func (e *hoppingElements) move(f *windowTables, label int64, by int64) error {
	f.at(label, &e.pane)
	groups := e.groups.At(0)
	e.src = e.pane.Table.Slots(e.src[:0])
	e.group = slices.Grow(e.group[:0], len(e.src))[:len(e.src)]
	if err := groups.UpsertFrom(e.pane.Table, e.src, e.group); err != nil {
		return err
	}
	for i := range e.distinct {
		if err := e.moveElements(i, by); err != nil {
			return err
		}
	}
	for _, slot := range e.group {
		panes := &groups.Words()[slot]
		if *panes += uint64(by); *panes == 0 {
			if err := groups.Remove(slot); err != nil {
				return err
			}
		}
	}
	return nil
}

func (e *hoppingElements) moveElements(i int, by int64) error {
	elements := e.pane.Elements[i]
	seen := e.seen[i].At(0)
	groups := e.groups.At(0)
	e.src = elements.Slots(e.src[:0])
	e.dst = slices.Grow(e.dst[:0], len(e.src))[:len(e.src)]
	if err := seen.UpsertFrom(elements, e.src, e.dst); err != nil {
		return err
	}
	for j, slot := range e.dst {
		panes := &seen.Words()[slot]
		was := *panes
		*panes += uint64(by)
		if was != 0 && *panes != 0 {
			continue
		}
		e.key = elements.Key(e.key[:0], e.src[j])
		group, _ := groups.Find(elements.Partition(e.src[j]), e.key[:columnar.KeyLen(e.key, e.kinds)])
		groups.Words()[int(group)+1+i] += uint64(by)
		if was != 0 {
			if err := seen.Remove(slot); err != nil {
				return err
			}
		}
	}
	return nil
}
