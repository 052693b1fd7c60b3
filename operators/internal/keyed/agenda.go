package keyed

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// agenda lists keys by time, each at most once. An item is the time, in 8 bytes, followed by the key.
//
// A timeout moves with every row, and moving an item costs more than all else that a row does. So an item may be
// earlier than its key is due. The key is then listed again when that time comes.
type agenda struct {
	tables *statestore.Tables
	least  []byte // no item is below it; empty if there is none

	added, removed statekey.Builder // until apply
	item           []byte
	slots          []statestore.Slot
	cursor         statestore.Cursor
}

const timeBytes = 8

func appendTime(dst []byte, t int64) []byte {
	return binary.BigEndian.AppendUint64(dst, columnar.OrderedInt64(t))
}

func (a *agenda) open(v *statestore.View) (err error) {
	a.added.Reset()
	a.removed.Reset()
	if a.tables, err = v.Paged(agendaSpace, statestore.Layout{}); err != nil || a.tables.Lookup(0) == nil {
		return err
	}
	return a.seek(nil)
}

// due reports whether a key may be listed at t or before.
func (a *agenda) due(t int64) bool {
	return len(a.least) > 0 && columnar.FromOrderedInt64(binary.BigEndian.Uint64(a.least)) <= t
}

// move lists a key at another time, or not at all if that is Never. Apply must follow.
func (a *agenda) move(e entry, to int64) {
	if from := e.listed(); from != Never {
		a.item = e.table.Key(appendTime(a.item[:0], from), e.slot)
		a.removed.Add(e.table.Partition(e.slot), a.item, nil)
	}
	if e.setListed(to); to == Never {
		return
	}
	a.item = e.table.Key(appendTime(a.item[:0], to), e.slot)
	a.added.Add(e.table.Partition(e.slot), a.item, nil)
	if len(a.least) == 0 || bytes.Compare(a.item, a.least) < 0 {
		a.least = append(a.least[:0], a.item...)
	}
}

// apply writes the moves, of which each key may have had one.
func (a *agenda) apply() error {
	if len(a.added.Hash)+len(a.removed.Hash) == 0 {
		return nil
	}
	defer a.added.Reset()
	defer a.removed.Reset()
	table := a.tables.At(0)
	if _, err := a.added.Upsert(table); err != nil {
		return err
	}
	slots, err := a.removed.Upsert(table)
	if err != nil {
		return err
	}
	return removeAll(table, slots)
}

// take removes a page of the items up to t, and replaces keys with theirs.
func (a *agenda) take(t int64, keys *statekey.Builder) error {
	keys.Reset()
	table, end := a.tables.At(0), appendTime(nil, min(t, Never-1)+1)
	a.cursor.Open(table, statestore.Span{Partition: statestore.AllPartitions, From: a.least, To: end})
	if !a.cursor.Next() {
		if err := a.cursor.Err(); err != nil {
			return err
		}
		return a.seek(end)
	}
	page, n := a.cursor.Page, len(a.cursor.Slots)
	for _, slot := range a.cursor.Slots {
		a.item = page.Key(a.item[:0], slot)
		keys.Add(page.Partition(slot), a.item[timeBytes:], nil)
	}
	a.slots = slices.Grow(a.slots[:0], n)[:n]
	if err := table.UpsertFrom(page, a.cursor.Slots, a.slots); err != nil {
		return err
	}
	if err := removeAll(table, a.slots); err != nil {
		return err
	}
	return a.seek(a.item)
}

// seek finds the least item, which is not below from.
func (a *agenda) seek(from []byte) error {
	a.cursor.Open(a.tables.At(0), statestore.Span{Partition: statestore.AllPartitions, From: from, Limit: 1})
	if a.least = a.least[:0]; a.cursor.Next() {
		a.least = a.cursor.Page.Key(a.least, a.cursor.Slots[0])
	}
	return a.cursor.Err()
}

func removeAll(t *statestore.Table, slots []statestore.Slot) error {
	for _, slot := range slots {
		if err := t.Remove(slot); err != nil {
			return err
		}
	}
	return nil
}
