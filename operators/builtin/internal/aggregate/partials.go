package aggregate

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// partialsVersion identifies this encoding. A partial is the state of one group: the key columns, the label
// of its window or pane in the place of the event time, and a column with
//
//	words   each as a zigzag varint
//	blobs   each as a uvarint, 0 if it is absent or else its length plus one, and its bytes
const partialsVersion = 1

var errPartial = errors.New("aggregate: a partial result is malformed")

func appendPartial(dst []byte, l statestore.Layout, t *statestore.Table, s statestore.Slot) []byte {
	for _, word := range t.Words()[s:][:l.Words-l.Blobs] {
		dst = binary.AppendVarint(dst, int64(word))
	}
	for i := range l.Blobs {
		if blob := t.Blob(s, i); blob == nil {
			dst = append(dst, 0)
		} else {
			dst = append(binary.AppendUvarint(dst, uint64(len(blob))+1), blob...)
		}
	}
	return dst
}

// readPartial sets a new group to what appendPartial wrote.
func readPartial(src []byte, l statestore.Layout, t *statestore.Table, s statestore.Slot) error {
	words := t.Words()[s:][:l.Words-l.Blobs]
	for i := range words {
		word, width := binary.Varint(src)
		if width <= 0 {
			return errPartial
		}
		words[i], src = uint64(word), src[width:]
	}
	for i := range l.Blobs {
		size, width := binary.Uvarint(src)
		if width <= 0 || size > uint64(len(src)-width)+1 {
			return errPartial
		}
		if src = src[width:]; size == 0 {
			continue
		}
		if err := t.SetBlob(s, i, src[:size-1]); err != nil {
			return err
		}
		src = src[size-1:]
	}
	if len(src) > 0 {
		return errPartial
	}
	return nil
}

// partialReader turns partials back into groups, which the functions can merge. The zero value is ready.
type partialReader struct {
	decoded *statestore.Tables // keyed by row number, since a batch can repeat a key
	numbers statekey.Builder
	rows    []int32
	windows []window.Group
	pairs   aggfunc.Merge
}

// byWindow returns the runs of b's partials that have the same label.
func (r *partialReader) byWindow(b *columnar.Batch) []window.Group {
	r.rows, r.windows = slices.AppendSeq(r.rows[:0], b.Selected()), r.windows[:0]
	for rest := r.rows; len(rest) > 0; {
		label, n := b.EventTime[rest[0]], 1
		for n < len(rest) && b.EventTime[rest[n]] == label {
			n++
		}
		r.windows, rest = append(r.windows, window.Group{Label: label, Rows: rest[:n]}), rest[n:]
	}
	return r.windows
}

// read returns the merge of the partials at p.Rows into their groups. It is valid until the next call.
func (r *partialReader) read(l statestore.Layout, p *aggfunc.Input) (_ *aggfunc.Merge, err error) {
	if r.decoded == nil {
		if r.decoded, err = statestore.NewScratch(1).Tables(rowSpace, l); err != nil {
			return nil, err
		}
		r.numbers.Reset()
	}
	for n := len(r.numbers.Hash); n < len(p.Rows); n++ {
		r.numbers.Add(0, binary.AppendUvarint(nil, uint64(n)), nil)
	}
	r.decoded.Drop(0)
	keys, numbers, slots := r.numbers.Args()
	m := &r.pairs
	m.Into, m.Dst, m.From.Table, m.Src = p.Groups, p.Slots, r.decoded.At(0), slots[:len(p.Rows)]
	if err := m.From.Table.Upsert(keys, numbers[:len(p.Rows)], m.Src); err != nil {
		return nil, err
	}
	partials := p.Batch.Cols[len(p.Batch.Cols)-1].(*array.Binary)
	for j, row := range p.Rows {
		if err := readPartial(partials.Value(int(row)), l, m.From.Table, m.Src[j]); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// ProcessPartials implements operators.PartialProcessor.
func (a *aggregate) ProcessPartials(b *columnar.Batch, out operators.Output) error {
	return a.distribute(b, a.partials.byWindow(b), out, func(p *aggfunc.Input) error {
		m, err := a.partials.read(a.compute.layout, p)
		if err != nil {
			return err
		}
		if a.windows.Gap > 0 {
			mergeSpans(m)
		}
		return a.compute.merge(a.accs, m)
	})
}

// ProcessPartials implements operators.PartialProcessor. The partials of a table are net changes.
func (t *totals) ProcessPartials(b *columnar.Batch, _ operators.Output) error {
	p := &t.part
	for _, g := range t.partials.byWindow(b) {
		t.state.at(g.Label, &p.Groups)
		if err := p.Locate(b, g.Rows); err != nil {
			return err
		}
		m, err := t.partials.read(t.compute.layout, p)
		if err != nil {
			return err
		}
		m.CountRows()
		if err := t.compute.merge(t.accs, m); err != nil {
			return err
		}
	}
	return nil
}
