package statestore

import (
	"bytes"
	"encoding/binary"

	"github.com/zeebo/xxh3"
)

// A timer is a key without a value. Its first eight bytes are its time, so key order is
// firing order. Setting, firing and deleting are ordinary writes: they are logged to
// the changelog and rolled back on abort. Once timers spill, those before a horizon are in memory.

var timerLayout = Layout{}

const timeBytes = 8

func (v *View) timers() (*Table, error) {
	ts, err := v.tables(spaceTimers, timerLayout, cached)
	if err != nil {
		return nil, err
	}
	t := ts.At(0)
	if t.order == nil {
		t.order = newOrder(t, true)
	}
	return t, nil
}

func (v *View) timerKey(t int64, key []byte) []byte {
	v.scratch = binary.BigEndian.AppendUint64(v.scratch[:0], uint64(t)^1<<63)
	v.scratch = append(v.scratch, key...)
	return v.scratch
}

// SetTimer schedules Operator.Timer(partition, key, t) for when the watermark reaches
// t. It is idempotent and returns the same errors as Put.
func (v *View) SetTimer(partition int32, t int64, key []byte) error {
	timers, err := v.timers()
	if err != nil {
		return err
	}
	if !v.task.owns(partition) {
		return v.errNotOwned(partition)
	}
	_, err = timers.upsertTimer(partition, v.timerKey(t, key))
	return err
}

// DeleteTimer cancels a timer, if it is set.
func (v *View) DeleteTimer(partition int32, t int64, key []byte) error {
	timers, err := v.timers()
	if err != nil {
		return err
	}
	k := v.timerKey(t, key)
	slot, found := timers.lookup(partition, k)
	if !found && v.task.owns(partition) && timers.mayBeAway(partition, k) {
		slot, err = timers.upsertTimer(partition, k)
		found = err == nil
	}
	if !found {
		return err
	}
	return timers.Remove(slot)
}

// mayBeAway reports whether a timer can be on disk alone.
func (t *Table) mayBeAway(partition int32, key []byte) bool {
	return t.spill.partial && bytes.Compare(key, t.spill.horizon) >= 0 && t.inMemory(partition, key) == nil
}

// upsertTimer writes a timer without asking the disk, since a timer has no value to read.
func (t *Table) upsertTimer(partition int32, key []byte) (Slot, error) {
	blind := t.mayBeAway(partition, key)
	slot, err := t.upsertKey(partition, key, xxh3.Hash(key))
	if blind && err == nil {
		t.rows[slot-rowHeader+rowMeta] |= flagBlind
		t.spill.rough = true
	}
	return slot, err
}

// HasTimers reports whether a timer may be set.
func (v *View) HasTimers() bool {
	return v.spaces[spaceTimers] != nil && v.spaces[spaceTimers].hasKeys()
}

// PopTimer removes and returns the first timer with time <= upTo, in (time, key, partition)
// order; ok is false if there is none. The engine calls it in a loop before Operator.Watermark,
// since a firing timer may set another that is due. key is valid until the next PopTimer.
func (v *View) PopTimer(upTo int64) (partition int32, t int64, key []byte, ok bool, err error) {
	if v.spaces[spaceTimers] == nil {
		return 0, 0, nil, false, nil
	}
	timers, err := v.timers()
	if err != nil {
		return 0, 0, nil, false, err
	}
	if err := timers.loadFirstTimer(upTo); err != nil {
		return 0, 0, nil, false, err
	}
	id, found := timers.order.first()
	if !found {
		return 0, 0, nil, false, nil
	}
	row := timers.row(id)
	t = int64(row[rowKey0] ^ 1<<63)
	if t > upTo {
		return 0, 0, nil, false, nil
	}
	partition = rowPartition(row[rowMeta])
	v.popped = timers.appendKey(v.popped[:0], row)
	if err := timers.Remove(id*timers.width + rowHeader); err != nil {
		return 0, 0, nil, false, err
	}
	return partition, t, v.popped[timeBytes:], true, nil
}

// loadFirstTimer makes sure that the first timer is in memory, if it is due. It moves the horizon by a page.
func (t *Table) loadFirstTimer(upTo int64) error {
	horizon := t.spill.horizon
	if !t.spill.partial || len(horizon) >= timeBytes && int64(binary.BigEndian.Uint64(horizon)^1<<63) > upTo {
		return nil
	}
	var buf [inlineKey]byte
	if id, found := t.order.first(); found && bytes.Compare(t.keyBytes(t.row(id), &buf), horizon) < 0 {
		return nil
	}
	var last, next []byte
	left := t.family.view.task.budget.portion(pageRows)
	err := t.merge(Span{Partition: AllPartitions, From: horizon}, false, func(s *source) (bool, error) {
		if left--; left < 0 && !bytes.Equal(s.key, last) {
			next = bytes.Clone(s.key)
			return false, nil
		}
		last = append(last[:0], s.key...)
		return true, t.load(s.partition, s.key, s.value)
	})
	if err != nil {
		return err
	}
	t.spill.horizon = next
	if next == nil {
		t.spill = spill{}
	}
	return nil
}
