package rowbuffer

import (
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// keyedPanes holds the rows of an Index that do not fit into memory. They are stored by key, so the
// store pages them. A pane is a namespace in two families:
//
//	keys    key -> its first row, and a summary of the others
//	        the empty key -> a time that no row exceeds
//	rows    key, event time, number -> one of the others
//
// Most lookups miss, which the store's filters answer for a whole batch. Most keys have one row in a
// pane, which then costs one write and one read. Rows never change, and are dropped with their pane.
type keyedPanes struct {
	state      *store
	codec      *rowCodec
	keys, rows *statestore.Tables
	timeline[*keyedPane]

	found  *Pane   // partners that were not passed on yet
	owners []int32 // parallel to them: the rows that they match

	sel      []int32
	slots    []statestore.Slot
	others   statekey.Builder
	from, to []byte
	cursor   statestore.Cursor
}

type keyedPane struct {
	extent
	saved int64 // the time under the empty keys, if this run has written it
}

// The words of a key's value.
const (
	countWord    = iota // the number of rows
	timeWord            // the event time of the first row
	earliestWord        // of the others
	latestWord
	keyWords = iota + 1 // with the first row
)

var keyLayout = statestore.Layout{Words: keyWords, Blobs: 1}

// keyedPaneBytes is the size at which a keyed pane ends. There can be far more rows than in memory,
// and a restart visits every pane.
const keyedPaneBytes = 4 << 20

func openKeyedPanes(state *store, codec *rowCodec, unit int64) (k *keyedPanes, err error) {
	k = &keyedPanes{state: state, codec: codec, found: &Pane{Block: newBlock(state.schema)}}
	k.timeline = timeline[*keyedPane]{unit: unit, full: keyedPaneBytes, create: func(start int64) *keyedPane {
		return &keyedPane{extent: newExtent(start), saved: columnar.MinTime}
	}}
	if k.keys, err = state.family(keySpace, keyLayout); err != nil {
		return nil, err
	}
	if k.rows, err = state.family(rowSpace, blobLayout); err != nil {
		return nil, err
	}
	for _, start := range k.keys.Namespaces(nil) {
		p, table := k.create(start), k.keys.At(start)
		err := state.readEach(table, func(_ int32, slot statestore.Slot) { p.last = max(p.last, int64(table.Words()[slot+latestWord])) })
		if err != nil {
			return nil, err
		}
		p.size, k.panes = k.full, append(k.panes, p)
		k.extend(p)
	}
	return k, nil
}

// add stores rows of a block, none of which has a null in its key.
func (k *keyedPanes) add(b *Block, rows []int32) error {
	for len(rows) > 0 {
		p, end := k.at(b.Times[rows[0]])
		n := p.admit(b.Times, rows, p.start, end)
		p.size += n * (b.bytes() / b.Len())
		k.extend(p)
		if err := k.saveLast(p); err != nil {
			return err
		}
		if err := k.put(p, b, rows[:n]); err != nil {
			return err
		}
		rows = rows[n:]
	}
	return nil
}

// saveLast records how far a pane's rows reach. It rounds up, so that it seldom writes.
func (k *keyedPanes) saveLast(p *keyedPane) error {
	if p.last <= p.saved {
		return nil
	}
	p.saved = k.floor(p.last) + k.unit - 1
	table := k.keys.At(p.start)
	slots, err := k.state.emptyKeys().Upsert(table)
	if err != nil {
		return err
	}
	for _, slot := range slots {
		table.Words()[slot+latestWord] = uint64(p.saved)
	}
	return nil
}

func (k *keyedPanes) put(p *keyedPane, b *Block, rows []int32) error {
	keys := k.keys.At(p.start)
	k.slots = slices.Grow(k.slots[:0], len(rows))[:len(rows)]
	if err := keys.Upsert((*statestore.Keys)(&b.Keys), rows, k.slots); err != nil {
		return err
	}
	k.others.Reset()
	k.sel = k.sel[:0]
	for j, i := range rows {
		w, t := keys.Words()[k.slots[j]:], b.Times[i]
		switch w[countWord]++; w[countWord] {
		case 1:
			w[timeWord] = uint64(t)
			if err := k.codec.put(keys, k.slots[j], b, i); err != nil {
				return err
			}
			continue
		case 2:
			w[earliestWord], w[latestWord] = uint64(t), uint64(t)
		default:
			w[earliestWord], w[latestWord] = uint64(min(t, int64(w[earliestWord]))), uint64(max(t, int64(w[latestWord])))
		}
		k.from = binary.AppendUvarint(appendOrdered(k.from[:0], t), w[countWord])
		k.others.Add(b.Keys.Partition[i], b.Keys.Key(i), k.from)
		k.sel = append(k.sel, i)
	}
	if len(k.sel) == 0 {
		return nil
	}
	others := k.rows.At(p.start)
	slots, err := k.others.Upsert(others)
	for j := 0; j < len(slots) && err == nil; j++ {
		err = k.codec.put(others, slots[j], b, k.sel[j])
	}
	return err
}

// hit is a pane that has the key of a row, whose partners lie in [low, high].
type hit struct {
	row       int32
	low, high int64
	start     int64 // of the pane
	keys      *statestore.Table
	slot      statestore.Slot
}

// within reports whether the time in a word of the key's value is in range.
func (h hit) within(word uint32) bool {
	t := int64(h.keys.Words()[h.slot+word])
	return t >= h.low && t <= h.high
}

// overlaps reports whether rows other than the first may be in range.
func (h hit) overlaps() bool {
	w := h.keys.Words()[h.slot:]
	return w[countWord] > 1 && int64(w[earliestWord]) <= h.high && int64(w[latestWord]) >= h.low
}

// probe looks rows of another input up in each pane within their reach.
func (k *keyedPanes) probe(of *Block, rows []int32, r Reach, fn func(h hit) error) error {
	for _, p := range k.near(r.span(of.Times, rows)) {
		k.sel = k.sel[:0]
		for _, i := range rows {
			if t := of.Times[i]; t+r.Ahead >= p.start && t-r.Back <= p.last {
				k.sel = append(k.sel, i)
			}
		}
		keys := k.keys.At(p.start)
		k.slots = slices.Grow(k.slots[:0], len(k.sel))[:len(k.sel)]
		if err := keys.Fetch((*statestore.Keys)(&of.Keys), k.sel, k.slots); err != nil {
			return err
		}
		for j, i := range k.sel {
			if k.slots[j] == 0 {
				continue
			}
			if err := fn(hit{i, of.Times[i] - r.Back, of.Times[i] + r.Ahead, p.start, keys, k.slots[j]}); err != nil {
				return err
			}
		}
	}
	return nil
}

// openOthers points the cursor at the rows of a hit that are in range, except the first.
func (k *keyedPanes) openOthers(of *Block, h hit, limit int) {
	key := of.Keys.Key(h.row)
	k.from, k.to = appendOrdered(append(k.from[:0], key...), h.low), appendOrdered(append(k.to[:0], key...), h.high+1)
	k.cursor.Open(k.rows.At(h.start), statestore.Span{Partition: of.Keys.Partition[h.row], From: k.from, To: k.to, Limit: limit})
}

// find calls fn with the partners of rows of another input, in pieces: row i of q matches owners[i].
func (k *keyedPanes) find(of *Block, rows []int32, r Reach, fn func(q *Pane, owners []int32) error) error {
	size := 0
	flush := func() error {
		err := fn(k.found, k.owners)
		k.found.reset()
		k.owners, size = k.owners[:0], 0
		return err
	}
	collect := func(row int32, t *statestore.Table, slot statestore.Slot) error {
		k.owners, size = append(k.owners, row), size+len(t.Blob(slot, 0))
		if err := k.codec.get(t, slot, k.found.Block); err != nil || len(k.owners) < batchRows && size < pieceBytes {
			return err
		}
		return flush()
	}
	err := k.probe(of, rows, r, func(h hit) error {
		if h.within(timeWord) {
			if err := collect(h.row, h.keys, h.slot); err != nil {
				return err
			}
		}
		if !h.overlaps() {
			return nil
		}
		for k.openOthers(of, h, 0); k.cursor.Next(); {
			for _, slot := range k.cursor.Slots {
				if err := collect(h.row, k.cursor.Page, slot); err != nil {
					return err
				}
			}
		}
		return k.cursor.Err()
	})
	if err != nil || len(k.owners) == 0 {
		return err
	}
	return flush()
}

// markMatched sets Resolved for those of the rows of another input that have a partner.
func (k *keyedPanes) markMatched(of *Pane, rows []int32, r Reach) error {
	return k.probe(of.Block, rows, r, func(h hit) error {
		switch resolved := &of.Resolved[h.row]; {
		case h.within(timeWord):
			*resolved = true
		case *resolved || !h.overlaps():
		case h.within(earliestWord) || h.within(latestWord):
			*resolved = true
		default:
			k.openOthers(of.Block, h, 1)
			*resolved = k.cursor.Next()
			return k.cursor.Err()
		}
		return nil
	})
}

// evict drops the panes whose rows are all before t.
func (k *keyedPanes) evict(t int64) {
	k.expire(t, func(p *keyedPane) {
		k.keys.Drop(p.start)
		k.rows.Drop(p.start)
	})
}
