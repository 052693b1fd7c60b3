package keyed

import (
	"bytes"
	"encoding/binary"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// timerQueue finds the entries that are listed up to a time. An entry is listed at the time at which the operator must
// check its timer and expiry. The queue may also return other entries, which is harmless.
//
// In state it is a sorted table of items: an entry's listed time, in 8 bytes, and its key. A timeout moves with every
// row, and moving an item costs several times as much as all other work for a row. So items move seldom:
//
//  1. An entry stays listed too early if it becomes due later. It is listed again when that time comes.
//  2. During an epoch, new listings are only in a heap. The table gets the net change at its end.
type timerQueue struct {
	entries, items *statestore.Tables
	unread         []byte // at or below the least item that next has not returned; empty if there is none
	recent         listings

	slots          []statestore.Slot
	item           []byte
	keys           statekey.Builder
	added, removed statekey.Builder
	changed        []statestore.Changed
	cursor         statestore.Cursor
}

const timeBytes = 8

// wakePage is the most entries that next takes from the heap.
const wakePage = 256

func appendTime(dst []byte, t int64) []byte {
	return binary.BigEndian.AppendUint64(dst, columnar.OrderedInt64(t))
}

func (a *timerQueue) open(v *statestore.View, entries *statestore.Tables) (err error) {
	a.entries = entries
	if a.items, err = v.Paged(timerQueueSpace, statestore.Layout{}); err != nil {
		return err
	}
	return a.seek(nil)
}

// list makes sure that an entry is found at t, or before.
func (a *timerQueue) list(e entry, t int64) {
	if t < e.listed() {
		e.setListed(t)
		a.recent.push(listing{t, e.slot})
	}
}

// due reports whether next has anything to return.
func (a *timerQueue) due(t int64) bool { return a.recent.due(t) || a.itemDue(t) }

func (a *timerQueue) itemDue(t int64) bool { return len(a.unread) > 0 && a.firstItem() <= t }

// firstItem returns the time of unread, or Never. Between epochs no entry is listed earlier.
func (a *timerQueue) firstItem() int64 {
	if len(a.unread) == 0 {
		return Never
	}
	return columnar.FromOrderedInt64(binary.BigEndian.Uint64(a.unread))
}

// next returns some of the entries up to t, upserted. They are valid until the next call.
func (a *timerQueue) next(t int64) ([]statestore.Slot, error) {
	if !a.itemDue(t) {
		for a.slots = a.slots[:0]; a.recent.due(t) && len(a.slots) < wakePage; {
			a.slots = append(a.slots, a.recent.pop().slot)
		}
		return a.slots, nil
	}
	a.keys.Reset()
	rest := appendTime(nil, min(t, Never-1)+1)
	a.cursor.Open(a.items.At(0), statestore.Span{Partition: statestore.AllPartitions, From: a.unread, To: rest})
	if a.cursor.Next() {
		for _, slot := range a.cursor.Slots {
			a.item = a.cursor.Page.Key(a.item[:0], slot)
			a.keys.Add(a.cursor.Page.Partition(slot), a.item[timeBytes:], nil)
		}
		rest = statestore.After(a.item)
	} else if err := a.cursor.Err(); err != nil {
		return nil, err
	}
	if err := a.seek(rest); err != nil {
		return nil, err
	}
	return a.keys.Upsert(a.entries.At(0))
}

// seek finds the least item that is not below from.
func (a *timerQueue) seek(from []byte) error {
	a.cursor.Open(a.items.At(0), statestore.Span{Partition: statestore.AllPartitions, From: from, Limit: 1})
	a.unread = a.unread[:0]
	if a.cursor.Next() {
		a.unread = a.cursor.Page.Key(a.unread, a.cursor.Slots[0])
	}
	return a.cursor.Err()
}

// flush ends an epoch: it removes the entries that are empty, and moves the items of the entries whose listed time has
// changed.
func (a *timerQueue) flush() error {
	table := a.entries.At(0)
	a.clearHeap(table)
	was, changed := table.Changed(a.changed[:0])
	a.changed, a.slots = changed, a.slots[:0]
	a.added.Reset()
	a.removed.Reset()
	for _, c := range changed {
		e, from := entryAt(table, c.Is), Never
		if c.WasLive {
			from = entryAt(was, c.Was).listed()
		}
		if e.empty() {
			e.setListed(Never)
			a.slots = append(a.slots, c.Is)
		}
		a.move(e, from)
	}
	if _, err := a.added.Upsert(a.items.At(0)); err != nil {
		return err
	}
	stale, err := a.removed.Upsert(a.items.At(0))
	if err == nil {
		err = removeAll(a.items.At(0), stale)
	}
	if err != nil {
		return err
	}
	return removeAll(table, a.slots)
}

// move queues the removal of an entry's item at the time from, and the insertion of its new item, if the times differ.
func (a *timerQueue) move(e entry, from int64) {
	to, partition := e.listed(), e.table.Partition(e.slot)
	if from != to && from != Never {
		a.removed.Add(partition, a.itemOf(e, from), nil)
	}
	if from != to && to != Never {
		a.added.Add(partition, a.itemOf(e, to), nil)
	}
}

// clearHeap empties the heap at the end of an epoch. It lowers a.unread so that next finds the heap's listings in the
// table.
func (a *timerQueue) clearHeap(table *statestore.Table) {
	for _, l := range a.recent {
		if a.itemDue(l.at - 1) {
			continue
		}
		if item := a.itemOf(entryAt(table, l.slot), l.at); len(a.unread) == 0 || bytes.Compare(item, a.unread) < 0 {
			a.unread = append(a.unread[:0], item...)
		}
	}
	a.recent = a.recent[:0]
}

func (a *timerQueue) itemOf(e entry, t int64) []byte {
	a.item = e.table.Key(appendTime(a.item[:0], t), e.slot)
	return a.item
}

func removeAll(t *statestore.Table, slots []statestore.Slot) error {
	for _, slot := range slots {
		if err := t.Remove(slot); err != nil {
			return err
		}
	}
	return nil
}
