package table

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// lastTimes keeps the time of each key's last row, and finds the keys whose time is old.
//
// Timers would not do, because the end of input fires them all. The table last maps each key to its time, and the table
// due is an index by time. A new row of a known key updates only last:
//
//  1. Each key of last has one entry in due: a time, no later than its last time, followed by the key.
//  2. An entry that falls due is moved to its key's last time, unless that time is due as well.
//  3. No time depends on `expire`, which can therefore change.
type lastTimes struct {
	view      *statestore.View
	owner     ExpirableState
	last, due *statestore.Tables
	earliest  int64 // no entry of due is earlier
	visited   int   // the number of entries of due that expire has handled in this epoch

	begun, backfilling bool
	backfillWalk       keyWalk

	cursor              statestore.Cursor
	keys, entries, gone statekey.Builder
	slots, other        []statestore.Slot
	fresh               []int32
	key                 []byte
}

// A state partition that has last times stores one of these values under the empty key of the namespace progressSpace.
const (
	progressSpace = columnar.MinTime

	someKeys = 0 // keys from before `expire` was set lack a time
	allKeys  = 1 // every key has a time
)

// timeBytes is the length of the time in an entry of due.
const timeBytes = 8

func hasLastTimes(v *statestore.View) (bool, error) {
	for _, p := range v.Partitions() {
		if progress, err := v.Get(p, progressSpace, nil); progress != nil || err != nil {
			return err == nil, err
		}
	}
	return false, nil
}

func (l *lastTimes) open(v *statestore.View, owner ExpirableState) (err error) {
	l.view = v
	l.owner = owner
	l.earliest = columnar.MinTime
	if l.last, err = v.Paged(lastSpace, statestore.Layout{Words: 1}); err == nil {
		l.due, err = v.Paged(dueSpace, statestore.Layout{})
	}
	return err
}

// begin marks the state partitions as having last times, and finds out whether older keys need backfill. It must
// precede the first write. It is not part of open, since an instance may only read.
func (l *lastTimes) begin() error {
	if l.begun {
		return nil
	}
	l.begun = true
	for _, p := range l.view.Partitions() {
		progress, err := l.view.Get(p, progressSpace, nil)
		if err != nil {
			return err
		}
		l.backfilling = l.backfilling || !bytes.Equal(progress, []byte{allKeys})
	}
	if !l.backfilling {
		return nil
	}
	if l.backfilling = l.owner.Keys().Estimate() > 0 || l.owner.Keys().Partial(); l.backfilling {
		return l.record(someKeys)
	}
	return l.record(allKeys)
}

func (l *lastTimes) record(progress byte) error {
	for _, p := range l.view.Partitions() {
		if err := l.view.Put(p, progressSpace, nil, []byte{progress}); err != nil {
			return err
		}
	}
	return nil
}

// backfill gives the time t to the owner's keys that have no last time, because they were stored before `expire` was
// set. It can return operators.ErrUnfinished.
func (l *lastTimes) backfill(t int64) error {
	if err := l.begin(); err != nil || !l.backfilling {
		return err
	}
	times := slices.Repeat([]int64{t}, pageRows)
	err := l.backfillWalk.step(l.view, l.owner.Keys(), nil, func(page *statestore.Table, slots []statestore.Slot) error {
		for part := range slices.Chunk(slots, pageRows) {
			l.collect(page, part, 0)
			_, rows, _ := l.keys.Args()
			if _, err := l.upsert(&l.keys.Keys, rows, times); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	l.backfilling = false
	return l.record(allKeys)
}

// collect sets l.keys to the keys in some slots of a page, without their first skip bytes.
func (l *lastTimes) collect(page *statestore.Table, slots []statestore.Slot, skip int) {
	l.keys.Reset()
	for _, s := range slots {
		l.key = page.Key(l.key[:0], s)
		l.keys.Add(page.Partition(s), l.key[skip:], nil)
	}
}

// fetch returns the slots in l.last of the keys of some rows; a key without a time has slot 0. The result is valid
// until the next call of fetch or upsert.
func (l *lastTimes) fetch(keys *columnar.Keys, rows []int32) ([]statestore.Slot, error) {
	l.slots = slices.Grow(l.slots[:0], len(rows))[:len(rows)]
	return l.slots, l.last.At(0).Fetch((*statestore.Keys)(keys), rows, l.slots)
}

// upsert returns the slots of the keys of some rows. A new key gets the time of its first row.
func (l *lastTimes) upsert(keys *columnar.Keys, rows []int32, at []int64) (_ []statestore.Slot, err error) {
	l.slots = slices.Grow(l.slots[:0], len(rows))[:len(rows)]
	if l.fresh, err = l.last.At(0).UpsertNew((*statestore.Keys)(keys), rows, l.slots, l.fresh[:0]); err != nil || len(l.fresh) == 0 {
		return l.slots, err
	}
	l.entries.Reset()
	for _, j := range l.fresh {
		i := rows[j]
		l.last.At(0).Words()[l.slots[j]] = uint64(at[i])
		l.addDueEntry(keys.Partition[i], at[i], keys.Key(i))
	}
	_, err = l.entries.Upsert(l.due.At(0))
	return l.slots, err
}

// addDueEntry adds an entry to l.entries, which the caller then writes to l.due.
func (l *lastTimes) addDueEntry(partition int32, t int64, key []byte) {
	var prefix [timeBytes]byte
	binary.BigEndian.PutUint64(prefix[:], columnar.OrderedInt64(t))
	l.entries.Add(partition, prefix[:], key)
	l.earliest = min(l.earliest, t)
}

func (l *lastTimes) of(s statestore.Slot) int64 { return int64(l.last.At(0).Words()[s]) }

// raise raises the last time of the key in slot s to t. The slot must come from upsert.
func (l *lastTimes) raise(s statestore.Slot, t int64) {
	last := &l.last.At(0).Words()[s]
	*last = uint64(max(int64(*last), t))
}

// expire deletes the keys whose last row is no later than cutoff, here and in the owner. It can return
// operators.ErrUnfinished.
func (l *lastTimes) expire(cutoff int64) error {
	if l.earliest > cutoff {
		return nil
	}
	c, due := &l.cursor, l.due.At(0)
	for c.Open(due, statestore.Span{Partition: statestore.AllPartitions, From: timeKey(l.earliest), To: timeKey(cutoff + 1)}); c.Next(); {
		if err := l.expireEntries(c.Page, c.Slots, cutoff); err != nil {
			return err
		}
		// Retractions follow only at the end of the epoch, so the size of the transaction cannot end the step.
		if l.visited += len(c.Slots); l.visited >= truncationStep || l.view.EpochFull() {
			l.earliest = l.timeIn(c.Page, c.Slots[len(c.Slots)-1])
			return operators.ErrUnfinished
		}
	}
	if c.Err() != nil {
		return c.Err()
	}
	l.earliest = columnar.MaxTime
	c.Open(due, statestore.Span{Partition: statestore.AllPartitions, From: timeKey(cutoff + 1), Limit: 1})
	if c.Next() {
		l.earliest = l.timeIn(c.Page, c.Slots[0])
	}
	return c.Err()
}

// timeIn returns the time of an entry of due.
func (l *lastTimes) timeIn(page *statestore.Table, s statestore.Slot) int64 {
	l.key = page.Key(l.key[:0], s)
	return columnar.FromOrderedInt64(binary.BigEndian.Uint64(l.key))
}

// expireEntries removes some entries of due. It deletes each key whose last time is no later than cutoff, and gives
// every other key a new entry at its last time.
func (l *lastTimes) expireEntries(page *statestore.Table, entries []statestore.Slot, cutoff int64) error {
	l.collect(page, entries, timeBytes)
	_, rows, _ := l.keys.Args()
	slots, err := l.fetch(&l.keys.Keys, rows)
	if err != nil {
		return err
	}
	l.entries.Reset()
	l.gone.Reset()
	for i, s := range slots {
		partition, key := l.keys.Partition[i], l.keys.Key(int32(i))
		if t := l.of(s); t > cutoff {
			l.addDueEntry(partition, t, key)
			continue
		}
		l.gone.Add(partition, key, nil)
		if err == nil {
			err = l.last.At(0).Remove(s)
		}
	}
	if err != nil {
		return err
	}
	due := l.due.At(0)
	if l.other, err = upsertFrom(due, page, entries, l.other); err != nil {
		return err
	}
	if err := removeAll(due, l.other); err != nil {
		return err
	}
	if _, err := l.entries.Upsert(due); err != nil {
		return err
	}
	return l.owner.Forget(&l.gone)
}

// drop deletes all times.
func (l *lastTimes) drop() error {
	l.last.Drop(0)
	l.due.Drop(0)
	return l.view.Drop(progressSpace)
}

// RemoveKeys removes keys from t, and ignores any key that t lacks. The keys must be distinct.
func RemoveKeys(t *statestore.Table, keys *statekey.Builder) error {
	all, rows, slots := keys.Args()
	if err := t.Fetch(all, rows, slots); err != nil {
		return err
	}
	return removeAll(t, slices.DeleteFunc(slots, func(s statestore.Slot) bool { return s == 0 }))
}
