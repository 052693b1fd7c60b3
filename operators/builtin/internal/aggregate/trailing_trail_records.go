package aggregate

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"github.com/millrace/millrace/operators/internal/unpack"
)

// This file encodes the rows of a trail for state, and restores stored rows to a trail.

// trailRecord is a stored row. Its entry is
//
//	event time or number (varint)
//	the functions' state, see partials
//	of each count_distinct its element (length plus one, 0 for null, and the bytes)
type trailRecord struct {
	partition  int32
	at         int64
	key, entry []byte
}

// trailQueue holds the stored rows that wait to be restored to a trail.
type trailQueue struct {
	records []trailRecord
	passed  int // the number of records that were restored or skipped
	// A record counts against the budget with about the memory that it takes once restored, so that
	// state that is too large is noticed while it is read.
	owed, charged int64
}

// encode returns the entry of the j-th row in process. It is valid until the next call.
func (t *trail) encode(j int, key []byte, at int64) []byte {
	b := t.states.encode(binary.AppendVarint(t.entry[:0], at), t.lifted[j])
	for _, d := range t.distinct {
		b = appendMaybe(b, d.Next(int32(j), key))
	}
	t.entry = b
	return b
}

// queue adds a stored row, whose bytes must not change until it is restored. Call chargeQueue after
// some rows, and sortQueue after the last.
func (t *trail) queue(r trailRecord) {
	t.queued.records = append(t.queued.records, r)
	t.queued.owed += t.cost(&r)
}

func (t *trail) cost(r *trailRecord) int64 {
	const overhead = 40 // of a partial in its table
	return int64(trailRowBytes + overhead + 8*t.states.compute.layout.Words + len(r.entry))
}

func (t *trail) chargeQueue() error {
	q := &t.queued
	more := q.owed - q.charged
	q.charged = q.owed
	return t.scratch.Charge(more)
}

// sortQueue sorts the queued rows. Rows with the same time keep their stored order, which previous() relies on. The
// rows of a count window need not wait for the input to reach their time, and are restored at once.
func (t *trail) sortQueue() error {
	slices.SortStableFunc(t.queued.records, func(a, b trailRecord) int { return cmp.Compare(a.at, b.at) })
	if !t.window.Rows {
		return nil
	}
	return t.restore(0, math.MaxInt64)
}

// restore removes the queued rows up to the time or number upTo, and adds the rows later than after to the trail.
func (t *trail) restore(after, upTo int64) error {
	q := &t.queued
	for ; q.passed < len(q.records) && q.records[q.passed].at <= upTo; q.passed++ {
		r := &q.records[q.passed]
		q.owed -= t.cost(r)
		if r.at <= after {
			continue
		}
		if err := t.restoreRow(r); err != nil {
			return err
		}
	}
	if q.passed == len(q.records) {
		const worthKeeping = 256
		clear(q.records)
		q.records, q.passed = q.records[:0], 0
		if cap(q.records) > worthKeeping {
			q.records = nil
		}
	}
	return t.chargeQueue()
}

func (t *trail) restoreRow(r *trailRecord) error {
	slot, err := t.one.UpsertOne(t.keys, r.partition, r.key)
	if err != nil {
		return err
	}
	state, err := t.states.allocOne()
	if err != nil {
		return err
	}
	src := unpack.Reader{Src: r.entry}
	src.Varint()
	if err := t.states.decode(&src, state); err != nil {
		return err
	}
	for _, d := range t.distinct {
		if err := d.Restore(r.partition, r.key, readMaybe(&src)); err != nil {
			return err
		}
	}
	if src.Err != nil {
		return src.Err
	}
	return t.enter(slot, r.partition, r.key, r.at, state)
}

// appendMaybe appends bytes that may be nil.
func appendMaybe(dst, b []byte) []byte {
	if b == nil {
		return append(dst, 0)
	}
	return append(binary.AppendUvarint(dst, uint64(len(b))+1), b...)
}

// readMaybe reads what appendMaybe wrote.
func readMaybe(r *unpack.Reader) []byte {
	n := r.Uvarint()
	if n == 0 {
		return nil
	}
	return r.Bytes(n - 1)
}
