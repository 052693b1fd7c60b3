package statestore

import (
	"bytes"
	"errors"
	"math"
	"slices"

	"github.com/zeebo/xxh3"
)

// The changelog is compacted by key, so a dropped namespace needs a tombstone for each of its keys. These
// can be more than a transaction holds. A sweep reads the keys from the disk, and writes them over several epochs:
//
//  1. Until it is done, its partition has a mark in spaceSweeps: the dropped namespace, the family's space
//     as the key, and the key at which to go on as the value. The mark hides what the disk still holds.
//  2. No key is written under a mark. An epoch that writes to the namespace again finishes its sweeps.
//  3. Tombstones of a sweep do not reach Pebble; a range delete follows the last. So in a replay, the
//     tombstone of a mark is that range delete. It comes before the epoch's other writes.
type sweep struct {
	family *Tables
	place
	from    []byte // as committed
	dropped *Table // in the epoch of the drop, which also deletes the dirty rows
	// What the open epoch has reached:
	next     []byte
	finished bool
}

// place is a namespace in one partition.
type place struct {
	partition int32
	ns        int64
}

// sweepRows is the number of tombstones that sweeps add to an epoch, and to twice its own changes.
const sweepRows = 1 << 17

// maxDropRows is the number of clean rows up to which a whole table gets all its tombstones at once. Reading a key
// from the disk costs as much again as its tombstone.
const maxDropRows = 4 * sweepRows

// needsSweep reports whether a dropped table leaves its clean rows to a sweep. The disk has all of them,
// whether or not they are also in memory.
func (t *Table) needsSweep() bool {
	return t.spill.partial || t.family.holding == cached && t.live-t.dirty > t.family.view.task.store.maxDrop
}

// hides reports whether what the disk holds in a place belongs to a dropped table.
func (ts *Tables) hides(partition int32, ns int64) bool {
	if len(ts.swept) == 0 {
		return false
	}
	_, hidden := ts.swept[place{partition, ns}]
	return hidden
}

func (ts *Tables) hide(at place, swept bool) {
	if ts.swept == nil {
		ts.swept = map[place]bool{}
	}
	ts.swept[at] = swept
}

// Sweeping reports whether dropped namespaces still have tombstones to write. Each epoch writes some,
// even one that has no rows.
func (t *Task) Sweeping() bool { return len(t.sweeps) > 0 }

// sweep passes fn the open epoch's part of the tombstones, and updates the marks.
func (t *Task) sweep(fn recordFunc) error {
	t.abortSweeps() // of an earlier call
	for _, table := range t.dropped {
		for _, p := range t.partitions {
			if table.needsSweep() && !table.family.hides(p, table.ns) {
				t.sweeps = append(t.sweeps, &sweep{family: table.family, place: place{p, table.ns}, dropped: table})
			}
		}
	}
	if len(t.sweeps) == 0 {
		return nil
	}
	left := sweepRows
	for _, table := range t.touched {
		left += 2 * len(table.undo)
	}
	left = t.budget.portion(left)
	for _, s := range t.sweeps {
		limit := &left
		if s.recreated() != nil {
			limit = new(math.MaxInt)
		}
		if *limit == 0 && s.dropped == nil {
			continue
		}
		if err := s.step(limit, fn); err != nil {
			return err
		}
		if err := s.mark(); err != nil {
			return err
		}
	}
	return nil
}

// recreated returns the table of the sweep's namespace, if the open epoch has written to it.
func (s *sweep) recreated() *Table {
	if t := s.family.by[s.ns]; t != nil && len(t.undo) > 0 {
		return t
	}
	return nil
}

// step writes tombstones while left, which it counts down, allows.
func (s *sweep) step(left *int, fn recordFunc) error {
	buf := appendNamespace(slices.Clone(s.family.prefix), s.ns)
	prefix, recreated := len(buf), s.recreated()
	s.finished = true
	return s.family.scanDisk(s.ns, Span{Partition: s.partition, From: s.from}).each(func(key, value []byte) (bool, error) {
		if *left == 0 {
			s.next, s.finished = bytes.Clone(key), false
			return false, nil
		}
		*left--
		if s.dropped != nil {
			if row := s.dropped.inMemory(s.partition, key); row != nil && row[rowMeta]&flagDirty != 0 {
				return true, nil
			}
		}
		buf = append(buf[:prefix], key...)
		return true, deleteEntry(fn, s.partition, buf, key, len(value), recreated)
	})
}

// deleteEntry deletes an entry of a dropped table. If the epoch has written its key again, only the
// pieces of the old value go.
func deleteEntry(fn recordFunc, partition int32, entry, key []byte, wasLen int, recreated *Table) error {
	if recreated != nil {
		if _, replaced := recreated.lookup(partition, key); replaced {
			return deletePieces(fn, partition, entry, 0, wasLen)
		}
	}
	return writeEntry(fn, partition, entry, nil, wasLen)
}

// mark records how far the sweep has come.
func (s *sweep) mark() error {
	if s.finished && s.dropped != nil {
		return nil
	}
	marks, err := s.family.view.tables(spaceSweeps, kvLayout, resident)
	if err != nil {
		return err
	}
	t, key := marks.At(s.ns), []byte{s.family.space}
	slot, err := t.upsertKey(s.partition, key, xxh3.Hash(key))
	if err != nil {
		return err
	}
	if s.finished {
		return t.Remove(slot)
	}
	return t.SetBlob(slot, 0, append([]byte{}, s.next...))
}

// commitSweeps makes the epoch's progress final. It runs before the epoch's tables are committed.
func (t *Task) commitSweeps() {
	t.sweeps = slices.DeleteFunc(t.sweeps, func(s *sweep) bool {
		// Without a changelog, as on a fork, nobody has asked for the tombstones.
		over := s.finished || s.recreated() != nil
		if !over || s.dropped == nil {
			s.family.hide(s.place, over)
		}
		s.from, s.dropped = s.next, nil
		return over
	})
}

func (t *Task) abortSweeps() {
	t.sweeps = slices.DeleteFunc(t.sweeps, func(s *sweep) bool {
		s.next, s.finished = s.from, false
		return s.dropped != nil
	})
}

// deleteSwept deletes the places whose sweeps are over.
func (ts *Tables) deleteSwept(batch writeBatch) error {
	for at, swept := range ts.swept {
		if !swept {
			continue
		}
		if err := ts.deleteRange(batch, at.partition, at.ns, at.ns); err != nil {
			return err
		}
		delete(ts.swept, at)
	}
	return nil
}

// resumeSweeps hides what the marks of a restored view name. It is due before the view is first used.
func (v *View) resumeSweeps() error {
	if v.resumed {
		return nil
	}
	v.resumed = true
	if v.spaces[spaceSweeps] == nil {
		return nil
	}
	marks, err := v.tables(spaceSweeps, kvLayout, resident)
	if err != nil {
		return err
	}
	for _, ns := range marks.Namespaces(nil) {
		t := marks.At(ns)
		for _, slot := range t.Slots(nil) {
			from := bytes.Clone(t.Blob(slot, 0))
			s := &sweep{family: v.restoreFamily(t.Key(nil, slot)[0]), place: place{t.Partition(slot), ns}, from: from, next: from}
			if err := s.resume(); err != nil {
				v.task.failed = err
				return err
			}
		}
	}
	return nil
}

// resume moves the restored rows of the sweep's place to the disk, where it looks for them, and hides them.
// The table stays if it has other partitions, which may come from a task that has not dropped it.
func (s *sweep) resume() error {
	ts, task := s.family, s.family.view.task
	if t := ts.by[s.ns]; t != nil {
		if err := task.evict([]*Table{t}, 0); err != nil {
			return err
		}
	}
	ts.hide(s.place, false)
	task.sweeps = append(task.sweeps, s)
	if t := ts.by[s.ns]; t != nil {
		t.spill.rough = true
		if t.isEmpty() {
			ts.detach(t)
			ts.recycle(t)
		}
	}
	return task.failed
}

// errSweeping rejects a restore into state that is in use.
var errSweeping = errors.New("statestore: a task that has begun to sweep cannot be restored; release it first")

// restoreSwept replays the tombstone of a mark.
func (v *View) restoreSwept(partition int32, rec recordKey) error {
	if len(rec.user) != 1 {
		return errRecord
	}
	ts := v.restoreFamily(rec.user[0])
	if t := ts.by[rec.ns]; t != nil {
		t.forget(partition)
	}
	return v.task.write(func(batch writeBatch) error { return ts.deleteRange(batch, partition, rec.ns, rec.ns) })
}
