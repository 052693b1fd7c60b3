package builtin

import (
	"encoding/binary"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// kept is the values of a table's rows, for functions that cannot take one back: each value
// is an element with the number of rows that have it. Within an epoch the number may be
// below zero, since a row can be taken back before it is added.
//
// A group's result is worked out at the end of the epoch and put into the group's own row:
// there the undo list finds what it was.
type kept struct {
	distinct
	changed []statestore.Changed
	groups  []statestore.Slot // with changed values
}

// newKept returns a multiset that uses the element table at p.
func newKept(p place) kept { return kept{distinct: distinct{place: p}} }

// keeper is an accumulator that works out results at the end of an epoch.
type keeper interface{ settle(g *groups) error }

// take counts the rows whose elements are in k.keys.
func (k *kept) take(p *part) error {
	slots, err := k.find(&p.groups)
	if err != nil {
		return err
	}
	one := uint64(1)
	if p.back {
		one = ^uint64(0)
	}
	w := p.elements[k.place.element].Words()
	for _, s := range slots {
		w[s] += one
	}
	return nil
}

// changes calls fn for each value that now has another number of rows, with its group, and
// forgets values without rows.
func (k *kept) changes(g *groups, fn func(group statestore.Slot, value []byte, was, is uint64) error) error {
	elements := g.elements[k.place.element]
	before, changed := elements.Changed(k.changed[:0])
	k.changed, k.groups = changed, k.groups[:0]
	for _, c := range changed {
		was := uint64(0)
		if c.WasLive {
			was = before.Words()[c.Was]
		}
		k.group = elements.Key(k.group[:0], c.Is)
		n := columnar.KeyLen(k.group, k.place.key)
		group, _ := g.table.Find(elements.Partition(c.Is), k.group[:n])
		k.groups = append(k.groups, group)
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
	slices.Sort(k.groups)
	k.groups = slices.Compact(k.groups)
	return nil
}

// keptDistinct is count_distinct over a table.
type keptDistinct struct{ kept }

func (k *keptDistinct) add(p *part, arg arrow.Array) error {
	k.join(p, arg)
	return k.take(p)
}

func (k *keptDistinct) settle(g *groups) error {
	w := g.table.Words()
	return k.changes(g, func(group statestore.Slot, _ []byte, was, is uint64) error {
		switch {
		case was == 0 && is != 0:
			w[group+k.count.word]++
		case was != 0 && is == 0:
			w[group+k.count.word]--
		}
		return nil
	})
}

// planKeptFirst plans a function over a table whose result is the first of its values: in
// their own order, or in that of a second argument of the kind by, of equal ones the least.
func planKeptFirst(result columnar.Type, by columnar.Kind, desc bool) *formula {
	return &formula{result: result, blobs: 1, elements: true, make: func(p place) accumulator {
		k := &keptFirst{kept: newKept(p), desc: desc}
		if by != columnar.Invalid {
			k.by = byWidth
			if by == columnar.Bool {
				k.by = byBoolWidth
			}
		}
		return k
	}}
}

// How many bytes a second argument takes in a key. It is neither text nor null.
const (
	byWidth     = 9
	byBoolWidth = 2
)

// keptFirst is min, max, min_by and max_by over a table. State: the value, as in a key.
type keptFirst struct {
	kept
	by   int  // bytes of the second argument, in front of the value
	desc bool // the greatest is wanted: bytes that order it are turned
	cols [2]arrow.Array
	key  []byte
	out  [1]*columnar.Buffer
}

func (k *keptFirst) add(p *part, arg arrow.Array) error {
	cols := []int{1}
	k.cols[0], k.cols[1] = arg, arg
	if k.by > 0 {
		k.cols[0], cols = p.by, []int{0, 1}
	}
	k.selected = columnar.Batch{Cols: k.cols[:], Rows: arg.Len(), Sel: p.rows}
	k.encoder.Encode(&k.selected, cols, 1, &k.elements)
	k.reset()
	for j, row := range p.rows {
		if k.cols[0].IsNull(int(row)) || arg.IsNull(int(row)) {
			continue
		}
		k.key = append(k.key[:0], k.elements.Key(row)...)
		k.turn(k.key)
		k.element(p, j, k.key)
	}
	return k.take(p)
}

func (k *keptFirst) turn(value []byte) {
	if !k.desc {
		return
	}
	if k.by > 0 {
		value = value[:k.by]
	}
	for i := range value {
		value[i] = ^value[i]
	}
}

func (k *keptFirst) settle(g *groups) error {
	if err := k.changes(g, func(statestore.Slot, []byte, uint64, uint64) error { return nil }); err != nil {
		return err
	}
	elements := g.elements[k.place.element]
	for _, group := range k.groups {
		k.group = g.table.Key(k.group[:0], group)
		first, any := elements.FirstUnder(g.table.Partition(group), k.group)
		if !any {
			if err := g.table.SetBlob(group, k.place.blob, nil); err != nil {
				return err
			}
			continue
		}
		k.key = elements.Key(k.key[:0], first)
		value := k.key[len(k.group):]
		k.turn(value)
		if err := g.table.SetBlob(group, k.place.blob, value[k.by:]); err != nil {
			return err
		}
	}
	return nil
}

func (k *keptFirst) emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	k.out[0] = out
	for i, s := range slots {
		value := t.Blob(s, k.place.blob)
		if value == nil {
			out.AppendNull()
			continue
		}
		if err := columnar.DecodeKey(value, k.out[:]); err != nil {
			out.AppendNull()
			fail(i, err)
		}
	}
}

// keptPercentile is percentile over a table. What a group has is the same as over a stream:
// the values while there are few, else buckets.
type keptPercentile struct {
	percentile
	kept
	listed uint32 // the word with the number of values that the list was made of
	value  [8]byte
	under  []statestore.Slot
}

func (k *keptPercentile) add(p *part, arg arrow.Array) error {
	image, err := orderedFloat(arg)
	if err != nil {
		return err
	}
	k.tally.add(p, arg)
	k.reset()
	for j, row := range p.rows {
		if arg.IsValid(int(row)) {
			binary.BigEndian.PutUint64(k.value[:], image(row))
			k.element(p, j, k.value[:])
		}
	}
	return k.kept.take(p)
}

func (k *keptPercentile) settle(g *groups) error {
	t := g.table
	hasBuckets := func(group statestore.Slot) bool {
		return t.Words()[group+k.tally.word] > exactValues && t.Words()[group+k.listed] > exactValues
	}
	err := k.changes(g, func(group statestore.Slot, value []byte, was, is uint64) error {
		if !hasBuckets(group) {
			return nil
		}
		return k.percentile.count(t, group, binary.BigEndian.Uint64(value), is-was)
	})
	if err != nil {
		return err
	}
	for _, group := range k.groups {
		if !hasBuckets(group) {
			if err := k.relist(g, group); err != nil {
				return err
			}
		}
		t.Words()[group+k.listed] = t.Words()[group+k.tally.word]
	}
	return nil
}

// relist makes a group's list of its values.
func (k *keptPercentile) relist(g *groups, group statestore.Slot) error {
	t, elements := g.table, g.elements[k.place.element]
	few := t.Words()[group+k.tally.word] <= exactValues
	t.Words()[group+k.list.used] = 0
	k.group = t.Key(k.group[:0], group)
	n := len(k.group)
	k.under = elements.Under(t.Partition(group), k.group, k.under[:0])
	for _, e := range k.under {
		k.group = elements.Key(k.group[:0], e)
		image, rows := binary.BigEndian.Uint64(k.group[n:]), elements.Words()[e]
		if !few {
			if err := k.percentile.count(t, group, image, rows); err != nil {
				return err
			}
			continue
		}
		for range rows {
			if err := k.list.add(t, group, image); err != nil {
				return err
			}
		}
	}
	return nil
}
