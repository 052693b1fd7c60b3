package aggfunc

import (
	"bytes"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// planTableExtreme plans a function over a table that returns its first value, ordered by a
// second argument of kind by, if any, and then by the value itself.
func planTableExtreme(result columnar.Type, by columnar.Kind, desc bool) *Plan {
	return &Plan{Result: result, Blobs: 1, Elements: true, New: func(p Location) Accumulator {
		k := &tableExtreme{Multiset: NewMultiset(p), desc: desc, kind: []columnar.Kind{result.Kind}}
		k.selected.Schema = &columnar.Schema{Columns: []columnar.Column{1: {Type: result}}}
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

// tableExtreme is min, max, min_by and max_by over a table. It searches the multiset, which may
// be on disk, only for a group whose extreme was retracted.
//
// State: the value, as in a key, and then the second argument, if any. Earlier
// versions lack that.
type tableExtreme struct {
	Multiset
	by       int               // bytes of the second argument, which precedes the value
	desc     bool              // the ordering bytes are inverted, so the largest comes first
	kind     []columnar.Kind   // of the value
	lost     []statestore.Slot // groups whose extreme may have left in this epoch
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
	k.selected.Cols = k.cols[:]
	k.selected.Rows = arg.Len()
	k.selected.Sel = p.Rows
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
	k.lost = k.lost[:0]
	err := k.Changes(g, func(group statestore.Slot, element []byte, was, is uint64) error {
		if (was == 0) == (is == 0) {
			return nil
		}
		extreme, known := k.stored(g.Table, group)
		switch order := bytes.Compare(element, extreme); {
		case !known || is == 0 && order == 0:
			k.lost = append(k.lost, group)
		case is != 0 && (extreme == nil || order < 0):
			return k.store(g.Table, group, element)
		}
		return nil
	})
	if err != nil {
		return err
	}
	slices.Sort(k.lost)
	for _, group := range slices.Compact(k.lost) {
		// No element precedes the stored one, and starting there skips those that were deleted.
		from, _ := k.stored(g.Table, group)
		element, err := k.first(g, group, from)
		if err != nil {
			return err
		}
		if err := k.store(g.Table, group, element); err != nil {
			return err
		}
	}
	return nil
}

// stored returns a group's extreme as an element, valid until the next call, or nil if it has
// none. known is false if an earlier version has stored only the value.
func (k *tableExtreme) stored(t *statestore.Table, group statestore.Slot) (element []byte, known bool) {
	blob := t.Blob(group, k.location.Blob)
	if blob == nil {
		return nil, true
	}
	n := columnar.KeyLen(blob, k.kind)
	if len(blob) != n+k.by {
		return nil, false
	}
	k.key = append(append(k.key[:0], blob[n:]...), blob[:n]...)
	k.invert(k.key)
	return k.key, true
}

// store makes an element, which can be nil, the extreme of a group. It overwrites the element.
func (k *tableExtreme) store(t *statestore.Table, group statestore.Slot, element []byte) error {
	if element == nil {
		return t.SetBlob(group, k.location.Blob, nil)
	}
	k.invert(element)
	k.key = append(append(k.key[:0], element[k.by:]...), element[:k.by]...)
	return t.SetBlob(group, k.location.Blob, k.key)
}

func (k *tableExtreme) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	k.out[0] = out
	for i, s := range slots {
		value := t.Blob(s, k.location.Blob)
		if value == nil {
			out.AppendNull()
			continue
		}
		if err := columnar.DecodeKey(value[:columnar.KeyLen(value, k.kind)], k.out[:]); err != nil {
			out.AppendNull()
			fail(i, err)
		}
	}
}
