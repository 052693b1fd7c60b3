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
//	words     each as a zigzag varint
//	blobs     each as a uvarint, 0 if it is absent or else its length plus one, and its bytes
//	elements  of its distinct counts, up to the end; see combine_elements.go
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

// readPartial decodes the output of appendPartial into a group whose blobs are unset, and returns the rest of src.
func readPartial(src []byte, l statestore.Layout, t *statestore.Table, s statestore.Slot) ([]byte, error) {
	words := t.Words()[s:][:l.Words-l.Blobs]
	for i := range words {
		word, width := binary.Varint(src)
		if width <= 0 {
			return nil, errPartial
		}
		words[i], src = uint64(word), src[width:]
	}
	for i := range l.Blobs {
		size, width := binary.Uvarint(src)
		if width <= 0 || size > uint64(len(src)-width)+1 {
			return nil, errPartial
		}
		src = src[width:]
		if size == 0 {
			continue
		}
		if err := t.SetBlob(s, i, src[:size-1]); err != nil {
			return nil, err
		}
		src = src[size-1:]
	}
	return src, nil
}

// partialReader turns partials back into groups, which the functions can merge. The zero value is ready.
type partialReader struct {
	decoded  *statestore.Tables // keyed by row number, since a batch can repeat a key
	slots    []statestore.Slot  // in decoded, by row number
	numbers  statekey.Builder
	elements elementLists
	rows     []int32
	windows  []window.Group
	pairs    aggfunc.Merge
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

// merge merges the partials at p.Rows into the calls' state in their groups. It returns the pairs of groups, so that
// the caller can merge the reserved words. The pairs are valid until the next call.
func (r *partialReader) merge(c *computation, accs []aggfunc.Accumulator, p *aggfunc.Input) (*aggfunc.Merge, error) {
	if err := r.read(c, p); err != nil {
		return nil, err
	}
	for i, acc := range accs {
		var err error
		switch counter, counts := acc.(aggfunc.SetCounter); {
		case c.calls[i].shared:
		case counts:
			err = counter.AddElements(p, r.elements[counter.Set()])
		default:
			err = acc.Merge(&r.pairs)
		}
		if err != nil {
			return nil, err
		}
	}
	return &r.pairs, nil
}

// read decodes the partials at p.Rows into r.pairs and r.elements.
func (r *partialReader) read(c *computation, p *aggfunc.Input) error {
	if err := r.reserve(c.layout, len(p.Rows)); err != nil {
		return err
	}
	r.elements.reset(c.elements)
	m := &r.pairs
	m.Into = p.Groups
	m.Dst = p.Slots
	m.From.Table = r.decoded.At(0)
	m.Src = r.slots[:len(p.Rows)]
	partials := p.Batch.Cols[len(p.Batch.Cols)-1].(*array.Binary)
	for j, row := range p.Rows {
		rest, err := readPartial(partials.Value(int(row)), c.layout, m.From.Table, m.Src[j])
		if err == nil {
			err = r.elements.decode(rest, j)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// reserve makes r.slots hold at least the given number of scratch groups, with their blobs unset.
func (r *partialReader) reserve(l statestore.Layout, groups int) (err error) {
	if r.decoded == nil {
		if r.decoded, err = statestore.NewScratch(1).Tables(rowSpace, l); err != nil {
			return err
		}
	}
	if l.Blobs > 0 {
		r.decoded.Drop(0)
		r.slots = r.slots[:0]
	}
	r.numbers.Reset()
	var key [binary.MaxVarintLen64]byte
	for n := len(r.slots); n < groups; n++ {
		r.numbers.Add(0, binary.AppendUvarint(key[:0], uint64(n)), nil)
	}
	added, err := r.numbers.Upsert(r.decoded.At(0))
	r.slots = append(r.slots, added...)
	return err
}

// ProcessPartials implements operator.PartialProcessor.
func (a *aggregate) ProcessPartials(b *columnar.Batch, out operators.Output) error {
	return a.distribute(b, a.partials.byWindow(b), out, func(p *aggfunc.Input) error {
		m, err := a.partials.merge(a.compute, a.accs, p)
		if err == nil && a.windows.Gap > 0 {
			mergeSpans(m)
		}
		return err
	})
}

// ProcessPartials implements operator.PartialProcessor. The partials of a table are net changes.
func (t *totals) ProcessPartials(b *columnar.Batch, _ operators.Output) error {
	p := &t.part
	t.retracted = t.retracted || t.compute.multisets
	for _, g := range t.partials.byWindow(b) {
		t.state.at(g.Label, &p.Groups)
		if err := p.Locate(b, g.Rows); err != nil {
			return err
		}
		m, err := t.partials.merge(t.compute, t.accs, p)
		if err != nil {
			return err
		}
		m.CountRows()
	}
	return nil
}
