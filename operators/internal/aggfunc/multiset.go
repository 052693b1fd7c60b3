package aggfunc

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// Multiset stores each group's values with their row counts, for functions that cannot
// retract a value from a summary. A count can be negative within an epoch, since a
// retraction can arrive before its insert.
//
// A group's result is computed at the end of the epoch and stored in the group's row, so
// that the undo log has the previous result.
type Multiset struct {
	Distinct
	changed []statestore.Changed
	Touched []statestore.Slot // groups affected by the last call to Changes

	under   statekey.Prefix
	cursor  statestore.Cursor
	fetched []statestore.Slot
	element []byte
	bound   []byte
}

// NewMultiset returns a multiset that uses the element table at p.
func NewMultiset(p Location) Multiset { return Multiset{Distinct: Distinct{location: p}} }

// Finalizer is an accumulator that computes its results at the end of an epoch.
type Finalizer interface{ Finalize(g *Groups) error }

// Apply increments the counts of the staged elements, or decrements them for retractions.
func (k *Multiset) Apply(p *Input) error {
	slots, err := k.find(&p.Groups)
	if err != nil {
		return err
	}
	one := uint64(1)
	if p.Retract {
		one = ^uint64(0)
	}
	w := p.Elements[k.location.Element].Words()
	for _, s := range slots {
		w[s] += one
	}
	return nil
}

// Changes calls fn for each value whose count changed in this epoch, and removes values
// that reached zero.
func (k *Multiset) Changes(g *Groups, fn func(group statestore.Slot, value []byte, was, is uint64) error) error {
	elements := g.Elements[k.location.Element]
	before, changed := elements.Changed(k.changed[:0])
	k.changed, k.Touched = changed, k.Touched[:0]
	for _, c := range changed {
		was := uint64(0)
		if c.WasLive {
			was = before.Words()[c.Was]
		}
		k.group = elements.Key(k.group[:0], c.Is)
		n := columnar.KeyLen(k.group, k.location.Key)
		group, _ := g.Table.Find(elements.Partition(c.Is), k.group[:n])
		k.Touched, g.Least = append(k.Touched, group), min(g.Least, int64(elements.Words()[c.Is]))
		if err := fn(group, k.group[n:], was, elements.Words()[c.Is]); err != nil {
			return err
		}
	}
	for _, c := range changed {
		if elements.Words()[c.Is] == 0 {
			if err := elements.Remove(c.Is); err != nil {
				return err
			}
		}
	}
	slices.Sort(k.Touched)
	k.Touched = slices.Compact(k.Touched)
	return nil
}

// Each calls fn with a group's values and their row counts, in ascending order, until it returns
// false or has had limit of them; 0 is no limit. Values that are on disk stay there, so the group
// can have any size. fn must not retain a value.
func (k *Multiset) Each(g *Groups, group statestore.Slot, limit int, fn func(value []byte, rows uint64) bool) (err error) {
	elements, span := g.Elements[k.location.Element], k.spanOf(g, group, limit)
	visit := func(page *statestore.Table, slots []statestore.Slot) bool {
		for _, e := range slots {
			k.element = page.Key(k.element[:0], e)
			if !fn(k.element[len(k.group):], page.Words()[e]) {
				return false
			}
		}
		return true
	}
	if !elements.Partial() {
		k.fetched, err = elements.FetchRange(span, k.fetched[:0])
		visit(elements, k.fetched)
		return err
	}
	c := &k.cursor
	for c.Open(elements, span); c.Next() && visit(c.Page, c.Slots); {
	}
	return c.Err()
}

// spanOf returns the span of a group's elements, and sets k.group to its key.
func (k *Multiset) spanOf(g *Groups, group statestore.Slot, limit int) statestore.Span {
	k.group = g.Table.Key(k.group[:0], group)
	return k.under.Of(g.Table.Partition(group), k.group, limit)
}

// first returns the least value of a group that is not below from, or nil. It is valid until the
// next call.
func (k *Multiset) first(g *Groups, group statestore.Slot, from []byte) ([]byte, error) {
	span := k.spanOf(g, group, 1)
	k.element = append(append(k.element[:0], k.group...), from...)
	span.From = k.element
	return k.fetchOne(g, span)
}

// last is like first for the greatest value.
func (k *Multiset) last(g *Groups, group statestore.Slot) ([]byte, error) {
	span := k.spanOf(g, group, 1)
	span.Reverse = true
	return k.fetchOne(g, span)
}

func (k *Multiset) fetchOne(g *Groups, span statestore.Span) (value []byte, err error) {
	elements := g.Elements[k.location.Element]
	if k.fetched, err = elements.FetchRange(span, k.fetched[:0]); err != nil || len(k.fetched) == 0 {
		return nil, err
	}
	k.element = elements.Key(k.element[:0], k.fetched[0])
	return k.element[len(k.group):], nil
}

// movePivot replaces a pivot with the group's value at a rank, and updates the number of rows below it. It goes down until
// the pivot is not above the rank, and then up. If next is not nil, its last call has the value at the next rank, if any.
func (k *Multiset) movePivot(g *Groups, group statestore.Slot, pivot *[]byte, below *uint64, rank uint64, next func(value []byte)) error {
	if *below > rank {
		err := k.walk(g, group, *pivot, int(*below-rank), true, func(value []byte, rows uint64) bool {
			*pivot = append((*pivot)[:0], value...)
			*below -= rows
			return *below > rank
		})
		if err != nil {
			return err
		}
	}
	passed := *below
	return k.walk(g, group, *pivot, int(rank-passed)+2, false, func(value []byte, rows uint64) bool {
		if passed <= rank {
			*pivot, *below = append((*pivot)[:0], value...), passed
		}
		if next != nil {
			next(value)
		}
		passed += rows
		return passed <= rank+1
	})
}

// walk calls fn with up to limit values of a group from a pivot on, or below it, until fn returns false.
func (k *Multiset) walk(g *Groups, group statestore.Slot, pivot []byte, limit int, down bool, fn func(value []byte, rows uint64) bool) (err error) {
	elements, span := g.Elements[k.location.Element], k.spanOf(g, group, max(limit, 1))
	k.bound = append(append(k.bound[:0], k.group...), pivot...)
	if down {
		span.To, span.Reverse = k.bound, true
	} else {
		span.From = k.bound
	}
	if k.fetched, err = elements.FetchRange(span, k.fetched[:0]); err != nil {
		return err
	}
	for _, e := range k.fetched {
		k.element = elements.Key(k.element[:0], e)
		if !fn(k.element[len(k.group):], elements.Words()[e]) {
			break
		}
	}
	return nil
}

// tableDistinct is count_distinct over a table.
type tableDistinct struct{ Multiset }

func (k *tableDistinct) Add(p *Input, arg arrow.Array) error {
	k.stageAll(p, arg)
	return k.Apply(p)
}

func (k *tableDistinct) Finalize(g *Groups) error {
	w := g.Table.Words()
	return k.Changes(g, func(group statestore.Slot, _ []byte, was, is uint64) error {
		switch {
		case was == 0 && is != 0:
			w[group+k.count.word]++
		case was != 0 && is == 0:
			w[group+k.count.word]--
		}
		return nil
	})
}
