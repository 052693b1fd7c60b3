package aggfunc

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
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
		k.Touched = append(k.Touched, group)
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

// planTableExtreme plans a function over a table that returns its first value, ordered by a
// second argument of kind by, if any, and then by the value itself.
func planTableExtreme(result columnar.Type, by columnar.Kind, desc bool) *Plan {
	return &Plan{Result: result, Blobs: 1, Elements: true, New: func(p Location) Accumulator {
		k := &tableExtreme{Multiset: NewMultiset(p), desc: desc}
		if by != columnar.Invalid {
			k.by = byWidth
			if by == columnar.Bool {
				k.by = byBoolWidth
			}
		}
		return k
	}}
}

// Encoded sizes of the second argument, which is neither text nor null.
const (
	byWidth     = 9
	byBoolWidth = 2
)

// tableExtreme is min, max, min_by and max_by over a table. State: the value, as in a key.
type tableExtreme struct {
	Multiset
	by       int  // bytes of the second argument, which precedes the value
	desc     bool // the ordering bytes are inverted, so the largest comes first
	cols     [2]arrow.Array
	selected columnar.Batch
	encoder  columnar.KeyEncoder
	elements columnar.Keys
	key      []byte
	out      [1]*columnar.Buffer
}

func (k *tableExtreme) Add(p *Input, arg arrow.Array) error {
	cols := []int{1}
	k.cols[0], k.cols[1] = arg, arg
	if k.by > 0 {
		k.cols[0], cols = p.By, []int{0, 1}
	}
	k.selected = columnar.Batch{Cols: k.cols[:], Rows: arg.Len(), Sel: p.Rows}
	k.encoder.Encode(&k.selected, cols, 1, &k.elements)
	k.Reset()
	for j, row := range p.Rows {
		if k.cols[0].IsNull(int(row)) || arg.IsNull(int(row)) {
			continue
		}
		k.key = append(k.key[:0], k.elements.Key(row)...)
		k.invert(k.key)
		k.Stage(p, j, k.key)
	}
	return k.Apply(p)
}

func (k *tableExtreme) invert(value []byte) {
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

func (k *tableExtreme) Finalize(g *Groups) error {
	if err := k.Changes(g, func(statestore.Slot, []byte, uint64, uint64) error { return nil }); err != nil {
		return err
	}
	elements := g.Elements[k.location.Element]
	for _, group := range k.Touched {
		k.group = g.Table.Key(k.group[:0], group)
		first, found := elements.FirstUnder(g.Table.Partition(group), k.group)
		if !found {
			if err := g.Table.SetBlob(group, k.location.Blob, nil); err != nil {
				return err
			}
			continue
		}
		k.key = elements.Key(k.key[:0], first)
		value := k.key[len(k.group):]
		k.invert(value)
		if err := g.Table.SetBlob(group, k.location.Blob, value[k.by:]); err != nil {
			return err
		}
	}
	return nil
}

func (k *tableExtreme) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	k.out[0] = out
	for i, s := range slots {
		value := t.Blob(s, k.location.Blob)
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
