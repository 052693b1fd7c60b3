package table

import (
	"slices"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// rekeyed runs the table operator if its input is already a table, and gives that table another key.
//
// Several input rows can share a new key. The greatest row wins, by `order` and then by bytes, since table rows have no
// time. If it is retracted, the next row takes over. So each distinct input row is stored as an element of its key,
// with a count. The count can be negative within an epoch, since a retraction can arrive before its insert. At the end
// of the epoch, each changed key's first element becomes the key's row in Latest, which emits the difference.
type rekeyed struct {
	Latest
	operator.Strays
	elements *statestore.Tables
	kinds    []columnar.Kind // the kinds of the key's columns
	ranked   []columnar.Kind // the kind of the `order` expression, if any

	moved []statestore.Changed
	under statekey.Prefix
	first []statestore.Slot
	value []byte
}

// elementsSpace holds the input table's rows: the key, then the order value and the row,
// inverted so that the greatest sorts first.
const elementsSpace = 2

// The state of an element.
const (
	elementCount = iota // the row count
	elementKind         // holdsRow or isDeleted
	elementWords
)

func newRekeyed(schema *columnar.Schema, key []int, programs []*expr.Program, order, remove int) *rekeyed {
	r := &rekeyed{Latest: *newLatest(schema, key, programs, order, remove)}
	for _, c := range key {
		r.kinds = append(r.kinds, schema.Columns[c].Type.Kind)
	}
	if order >= 0 {
		r.ranked = []columnar.Kind{programs[order].Type().Kind}
	}
	return r
}

func (r *rekeyed) Open(ctx *operators.Context) error {
	err := r.Latest.Open(ctx)
	if err == nil {
		r.elements, err = ctx.State.Paged(elementsSpace, statestore.Layout{Words: elementWords})
	}
	return err
}

func (r *rekeyed) Process(_ int, b *columnar.Batch, out operators.Output) error {
	sel, remove, err := r.evaluate(b, out)
	if err != nil || len(sel) == 0 {
		return err
	}
	r.keys.Reset()
	for _, i := range sel {
		r.value = r.value[:0]
		if r.order >= 0 {
			r.value = append(r.value, r.ranks.Key(i)...)
		}
		r.value = append(r.value, r.values.Key(i)...)
		invert(r.value)
		r.keys.Add(b.Keys.Partition[i], b.Keys.Key(i), r.value)
	}
	elements := r.elements.At(0)
	slots, err := r.keys.Upsert(elements)
	if err != nil {
		return err
	}
	words := elements.Words()
	for j, i := range sel {
		w := words[slots[j]:][:elementWords]
		w[elementKind] = holdsRow
		if remove != nil && remove.IsValid(int(i)) && remove.Value(int(i)) {
			w[elementKind] = isDeleted
		}
		if b.Back != nil && b.Back[i] {
			w[elementCount]--
		} else {
			w[elementCount]++
		}
	}
	return r.traces.Add(ThisEpoch, b, b.Keys, sel)
}

// FlushEpoch picks the winning row of each changed key and emits the difference.
func (r *rekeyed) FlushEpoch(out operators.Output) error {
	defer r.traces.Drop(ThisEpoch)
	elements := r.elements.At(0)
	_, r.moved = elements.Changed(r.moved[:0])
	if len(r.moved) == 0 {
		return nil
	}
	r.keys.Reset()
	for _, c := range r.moved {
		r.value = elements.Key(r.value[:0], c.Is)
		r.keys.Add(elements.Partition(c.Is), r.value[:columnar.KeyLen(r.value, r.kinds)], nil)
	}
	for _, c := range r.moved {
		if !c.IsLive {
			continue
		}
		r.NoteCount(elements.Words()[c.Is+elementCount])
		if elements.Words()[c.Is+elementCount] == 0 {
			if err := elements.Remove(c.Is); err != nil {
				return err
			}
		}
	}
	r.rows = r.state.At(0)
	slots, err := r.keys.Upsert(r.rows)
	if err != nil {
		return err
	}
	slices.Sort(slots)
	slots = slices.Compact(slots)
	for _, s := range slots {
		if err := r.choose(elements, s); err != nil {
			return err
		}
	}
	if err := r.Latest.FlushEpoch(out); err != nil {
		return err
	}
	for _, s := range slots {
		if r.rows.Words()[s+latestKind] != holdsRow {
			if err := r.rows.Remove(s); err != nil {
				return err
			}
		}
	}
	return nil
}

// choose makes the first element of the key in slot s the key's row, or marks the key as deleted.
func (r *rekeyed) choose(elements *statestore.Table, s statestore.Slot) (err error) {
	r.key = r.rows.Key(r.key[:0], s)
	span := r.under.Of(r.rows.Partition(s), r.key, 1)
	if r.first, err = elements.FetchRange(span, r.first[:0]); err != nil {
		return err
	}
	if len(r.first) == 0 || elements.Words()[r.first[0]+elementKind] != holdsRow {
		r.rows.Words()[s+latestKind] = isDeleted
		return r.rows.SetBlob(s, latestValues, nil)
	}
	r.value = elements.Key(r.value[:0], r.first[0])
	row := r.value[len(r.key):]
	invert(row)
	r.rows.Words()[s+latestKind] = holdsRow
	return r.rows.SetBlob(s, latestValues, row[columnar.KeyLen(row, r.ranked):])
}

func invert(value []byte) {
	for i := range value {
		value[i] = ^value[i]
	}
}

// Watermark does nothing: retracted rows leave no tombstones.
func (r *rekeyed) Watermark(int64, operators.Output) error { return nil }

// ForgetGroups implements operator.Forgetter.
func (r *rekeyed) ForgetGroups(pass *operator.ForgetPass) error {
	return ForgetGroups(pass, r.state, r.elements)
}
