package rowbuffer

import (
	"bytes"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Peek calls fn with the results that Release would have for one key if all windows were due. at returns
// the event time of a window's results. It changes no state.
func (r *Ranked) Peek(partition int32, key []byte, at func(label int64) int64, fn func(b *columnar.Batch, ranks []int64) error) error {
	for _, label := range r.Labels() {
		if err := r.peek(&closing{label: label, at: at(label), fn: fn}, partition, key); err != nil {
			return err
		}
	}
	return nil
}

func (r *Ranked) peek(c *closing, partition int32, key []byte) (err error) {
	if c.resume, err = r.readProgress(c.label); err != nil || c.emitted(partition, key) {
		return err
	}
	var w *ranking
	if !r.isSpilled(c.label) {
		w = r.window(c.label)
	} else if w, err = r.rankStored(c.label, partition, key); err != nil {
		return err
	}
	k := w.find(columnar.HashKey(key), key)
	if k < 0 {
		return nil
	}
	r.chosen = r.chosen[:0]
	r.choose(w, k)
	if err := r.collect(w.Block, c); err != nil {
		return err
	}
	return r.emit(c.fn)
}

// rankStored ranks the rows that one key has in a spilled window.
func (r *Ranked) rankStored(label int64, partition int32, key []byte) (*ranking, error) {
	w := newRanking(newBlock(r.state.schema), label)
	if table := r.keyed.rows.Lookup(label); table != nil {
		for r.cursor.Open(table, statestore.Prefixed(partition, key)); r.cursor.Next(); {
			for _, slot := range r.cursor.Slots {
				copies := r.cursor.Page.Words()[slot]
				if !r.ties {
					copies = min(copies, r.keyed.limit)
				}
				for range copies {
					if err := r.keyed.codec.get(r.cursor.Page, slot, w.Block); err != nil {
						return nil, err
					}
				}
			}
		}
		if err := r.cursor.Err(); err != nil {
			return nil, err
		}
		r.state.encodeKeys(w.Block, 0)
	}
	err := r.readBatches(label, partition, func(b *Block, rows []int32) {
		w.take(b, slices.DeleteFunc(rows, func(i int32) bool { return !bytes.Equal(b.Keys.Key(i), key) }))
	})
	if err != nil || w.Len() == 0 {
		return w, err
	}
	return w, r.fill(w)
}

// readBatches calls fn with the rows that a window has stored in batches, a page at a time.
func (r *Ranked) readBatches(label int64, partition int32, fn func(b *Block, rows []int32)) error {
	b := newBlock(r.state.schema)
	return r.state.read(label, partition, b, func(p *page) error {
		fn(b, p.pending)
		b.reset()
		return nil
	})
}

// Keys returns the least keys of a state partition, in any window, that are not below from. It returns at
// most limit of them, and changes no state.
func (r *Ranked) Keys(partition int32, from []byte, limit int) ([][]byte, error) {
	least := leastKeys{from: from, limit: limit}
	for _, w := range r.windows {
		for k := range int32(len(w.heaps)) {
			if w.partitionOf(k) == partition {
				least.offer(w.keys.Key(k))
			}
		}
	}
	for _, label := range r.spilled {
		if table := r.keyed.keys.Lookup(label); table != nil {
			for r.cursor.Open(table, statestore.Span{Partition: partition, From: from, Limit: limit}); r.cursor.Next(); {
				for _, slot := range r.cursor.Slots {
					least.offer(r.cursor.Page.Key(nil, slot))
				}
			}
			if err := r.cursor.Err(); err != nil {
				return nil, err
			}
		}
		err := r.readBatches(label, partition, func(b *Block, rows []int32) {
			for _, i := range rows {
				least.offer(b.Keys.Key(i))
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return least.keys, nil
}

// leastKeys keeps copies of the least distinct keys that are not below from.
type leastKeys struct {
	from  []byte
	limit int
	keys  [][]byte // ascending
}

func (l *leastKeys) offer(key []byte) {
	if bytes.Compare(key, l.from) < 0 {
		return
	}
	if i, found := slices.BinarySearchFunc(l.keys, key, bytes.Compare); !found && i < l.limit {
		l.keys = slices.Insert(l.keys[:min(len(l.keys), l.limit-1)], i, slices.Clone(key))
	}
}
