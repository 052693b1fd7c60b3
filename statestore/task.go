package statestore

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// ErrMemory is wrapped by writes that would take what cannot spill beyond the budget.
var ErrMemory = errors.New("state memory is used up")

// Task is the live state of a set of state partitions. One goroutine at a time
// uses it and its views.
//
// The engine calls a task in this order:
//
//	Load                              read the checkpoint from Pebble
//	Position(p), Restore(p, k, v)...  the changelog's tail, committed records only
//	View(op)                          operators open
//	{ writes; Changes; Commit | Abort }   epochs
//	Checkpoint and Evict (between epochs), Store.Flush
//	Release                           the partitions are free again
//
// Invariants:
//
//  1. Between epochs the tables, with what they have on disk, hold exactly the state after the
//     last committed epoch.
//  2. Applying an epoch's Changes in order to the state before it yields the state after it.
//  3. Pebble never holds an uncommitted value. After a crash, replaying the changelog
//     from its recorded position yields the state of invariant 1.
type Task struct {
	store      *Store
	budget     *Budget
	partitions []int32 // ascending
	positions  map[int32]Position
	meta       map[int32][]byte // see SetMeta
	views      map[string]*View

	// State of the open epoch.
	mark      uint32   // counts epochs; rows saved for undo carry it
	touched   []*Table // with undo records, in the order of first writes
	created   []*Table
	dropped   []*Table
	failed    error       // a read has failed, so the epoch must not commit
	leastUsed int64       // of the budget; see EpochFull
	full      func() bool // see LimitEpoch

	disk            diskReader
	sweeps          []*sweep
	deleted         []Span // the ranges that the open batch deletes; see reclaimer
	round           int64  // the last in which it has evicted; see Budget.evictionLevel
	misses, evicted int64
	stalled         time.Duration
	tail            int64  // see Stats.TailBytes
	prefetched      uint64 // keeps the loads of PrefetchRecords from being optimized away

	derived    bool        // there are no epochs; see View.Scratch
	checkpoint *checkpoint // running, or nil
	broken     error       // rows were taken for written and are not, so no epoch may commit
	flushed    bool        // every batch that has written to its partitions is durable
	used       usage       // bytes of the budget
	restoring  bool        // existing state is being charged; see charge
	overdraws  bool        // see Overdraw
	released   bool
	scratch    []byte
	moving     movingKeys // scratch for UpsertFrom
}

func newTask(s *Store, b *Budget, partitions []int32) *Task {
	return &Task{store: s, budget: b, partitions: partitions, mark: 1, leastUsed: math.MaxInt64, round: b.round.Load(),
		positions: map[int32]Position{}, meta: map[int32][]byte{}, views: map[string]*View{}}
}

// Partitions returns the task's state partitions in ascending order. Do not modify the slice.
func (t *Task) Partitions() []int32 { return t.partitions }

func (t *Task) owns(partition int32) bool {
	_, ok := slices.BinarySearch(t.partitions, partition)
	return ok
}

// View returns the state of one operator. The same operator gets the same view.
func (t *Task) View(operator string) *View {
	v := t.views[operator]
	if v == nil {
		v = &View{task: t, operator: strings.Clone(operator), spaces: map[uint8]*Tables{}}
		v.share = t.budget.share(v.operator)
		t.views[v.operator] = v
	}
	return v
}

// Operators returns the sorted names of all operators with state in the task, including
// unopened ones from an older version of the pipeline.
func (t *Task) Operators() []string {
	var names []string
	for name, v := range t.views {
		if slices.ContainsFunc(v.families(), (*Tables).hasKeys) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Changed reports whether the open epoch has written to or dropped any table.
func (t *Task) Changed() bool { return len(t.touched)+len(t.dropped) > 0 }

// Changes calls fn with the changelog records of each key changed since the last Commit or
// Abort: one with its full value, or several if it is large. No record exceeds 1 MiB, and they
// must stay in order. A nil value is a tombstone; other values are never empty. key and value
// are valid only during the call. Changes stops at fn's first error and returns it. It also fails if a
// read of the epoch has.
func (t *Task) Changes(fn func(partition int32, key, value []byte) error) error {
	if t.failed != nil {
		return t.failed
	}
	return t.eachChange(func(partition int32, key, value []byte) error {
		t.addToTail(key, value)
		return fn(partition, key, value)
	})
}

// addToTail counts a changelog record that the last checkpoint lacks.
func (t *Task) addToTail(key, value []byte) {
	const recordCost = 64 // a small record takes longer to replay than its size suggests
	t.tail += int64(len(key) + len(value) + recordCost)
}

func (t *Task) eachChange(fn recordFunc) error {
	if err := t.sweep(fn); err != nil {
		return err
	}
	for _, table := range t.dropped {
		if err := table.eachDropped(&t.scratch, fn); err != nil {
			return err
		}
	}
	for _, marks := range []bool{true, false} { // see sweep
		for _, table := range t.touched {
			if marks != (table.family.space == spaceSweeps) {
				continue
			}
			if err := table.eachChanged(&t.scratch, fn); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *Table) eachChanged(scratch *[]byte, fn func(partition int32, key, value []byte) error) error {
	buf := appendNamespace(append((*scratch)[:0], t.family.prefix...), t.ns)
	prefix := len(buf)
	defer func() { *scratch = buf }()
	return t.eachTouched(func(_ uint32, was, row []uint64, what change) error {
		if what == unchanged || what == vanished {
			return nil
		}
		buf = t.appendKey(buf[:prefix], row)
		end, wasLen := len(buf), 0
		if was[undoMeta]&flagLive != 0 || row[rowMeta]&flagBlind != 0 {
			wasLen = t.valueBound(was)
		}
		if what == removed {
			return writeEntry(fn, rowPartition(row[rowMeta]), buf, nil, wasLen)
		}
		buf = t.appendValue(buf, row)
		return writeEntry(fn, rowPartition(row[rowMeta]), buf[:end:end], buf[end:], wasLen)
	})
}

// eachDropped emits a tombstone for each committed key that a dropped table has in memory, except
// keys that the epoch has recreated or that a sweep will find.
func (t *Table) eachDropped(scratch *[]byte, fn func(partition int32, key, value []byte) error) error {
	buf := appendNamespace(append((*scratch)[:0], t.family.prefix...), t.ns)
	prefix := len(buf)
	defer func() { *scratch = buf }()
	recreated := t.family.Lookup(t.ns)
	first, wanted := uint32(0), uint64(flagLive)
	if t.needsSweep() {
		first, wanted = t.firstDirty(), flagLive|flagDirty
	}
	for id := first; id < t.next; id++ {
		row := t.row(id)
		if row[rowMeta]&wanted != wanted {
			continue
		}
		buf = t.appendKey(buf[:prefix], row)
		if err := deleteEntry(fn, rowPartition(row[rowMeta]), buf, buf[prefix:], t.valueBound(row), recreated); err != nil {
			return err
		}
	}
	return nil
}

// Commit makes the changes since the last Commit or Abort final.
func (t *Task) Commit() {
	t.commitSweeps()
	for _, table := range t.touched {
		table.commitTouched()
		table.prune()
	}
	for _, table := range t.dropped {
		table.family.commitDrops()
	}
	for _, table := range t.created {
		table.created = false
		table.prune()
	}
	t.endEpoch()
	if t.OverBudget() {
		t.dropSpares()
	}
}

// Abort rolls back every change since the last Commit or Abort. It invalidates the
// tables, slots and families that operators hold and releases their charges; new
// operators replace them.
func (t *Task) Abort() {
	for _, table := range t.touched {
		table.rollback()
	}
	for _, table := range t.created {
		if table.family.by[table.ns] == table {
			table.family.detach(table)
			table.family.recycle(table)
		}
	}
	for _, table := range t.dropped {
		table.family.abortDrops()
	}
	for _, v := range t.views {
		v.uncharge(derived, v.charged)
		v.charged = 0
	}
	t.abortSweeps()
	t.failed = t.broken
	t.endEpoch()
}

func (t *Task) endEpoch() {
	t.disk.endEpoch(t.store)
	t.leastUsed = math.MaxInt64
	clear(t.touched)
	clear(t.created)
	clear(t.dropped)
	t.touched = t.touched[:0]
	t.created = t.created[:0]
	t.dropped = t.dropped[:0]
	t.mark++
	if t.mark == 0 { // after 2^32 epochs, old marks would look current
		t.mark = 1
		t.eachTable(func(table *Table) {
			for id := range table.next {
				table.row(id)[rowMeta] &^= markMask
			}
		})
	}
}

// eachTable calls fn for every attached table, in the order of the changelog's
// keys. fn may detach it.
func (t *Task) eachTable(fn func(*Table)) {
	t.eachFamily(func(ts *Tables) {
		for _, ns := range slices.Clone(ts.names) {
			fn(ts.by[ns])
		}
	})
}

func (t *Task) eachFamily(fn func(*Tables)) {
	names := make([]string, 0, len(t.views))
	for name := range t.views {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		v := t.views[name]
		for _, space := range v.sortedSpaces() {
			fn(v.spaces[space])
		}
	}
}

// Stats is a task's size, for metrics and for deciding on checkpoints.
type Stats struct {
	Bytes       int64 // live state in memory, including overhead
	Keys        int64 // live keys, in memory or on disk
	Dirty       int64 // committed entries that no checkpoint has written yet
	Uncommitted int64 // bytes of undo records in the open epoch
	Namespaces  int64 // tables, for instance open windows
	TailBytes   int64 // of the changelog records written or restored since a checkpoint last began, plus 64 for each

	KeysOnDisk int64         // the part of Keys that is not in memory; can be an estimate
	Misses     int64         // keys and ranges that the task has looked for on disk
	Evicted    int64         // rows that it has evicted
	Stalled    time.Duration // that it has spent on evictions, including waits for the disk
}

// Stats returns the task's current size. It costs a few nanoseconds per table.
func (t *Task) Stats() Stats {
	s := Stats{Bytes: t.used.total(), TailBytes: t.tail, Misses: t.misses, Evicted: t.evicted, Stalled: t.stalled}
	t.eachTable(func(table *Table) {
		s.Keys += int64(table.Estimate())
		s.KeysOnDisk += int64(table.spill.away)
		s.Dirty += int64(table.dirty)
		s.Namespaces++
	})
	for _, table := range t.touched {
		s.Uncommitted += 8 * int64(len(table.undo)+len(table.images))
	}
	return s
}

// Usage is the part of Stats that users see. Its keys are those that operators have stored, without
// timers and layout records.
type Usage struct {
	Bytes, Keys, KeysOnDisk int64
	Misses, Evicted         int64
	Stalled                 time.Duration
}

// Usage returns the task's current usage. It does not allocate.
func (t *Task) Usage() Usage {
	u := Usage{Bytes: t.used.total(), Misses: t.misses, Evicted: t.evicted, Stalled: t.stalled}
	for _, v := range t.views {
		for space, tables := range v.spaces {
			if space > spaceKV {
				continue
			}
			for _, table := range tables.by {
				u.Keys += int64(table.Estimate())
				u.KeysOnDisk += int64(table.spill.away)
			}
		}
	}
	return u
}

// Size returns Usage.Keys and Usage.Bytes.
func (t *Task) Size() (keys, bytes int64) {
	u := t.Usage()
	return u.Keys, u.Bytes
}

// DiskBytes returns Store.DiskBytes, which covers all tasks of the store.
func (t *Task) DiskBytes() int64 { return t.store.DiskBytes() }

// Release returns the partitions to the store. It rolls back an open epoch and drops
// state that was not checkpointed, which the changelog still holds.
func (t *Task) Release() {
	if t.released {
		return
	}
	t.released = true
	t.Abort()
	for _, v := range t.views {
		v.unchargeAll()
	}
	t.views = map[string]*View{}
	t.checkpoint = nil
	t.sweeps = nil
	t.budget.enroll(t, false)
	t.store.release(t)
}

// errPartition returns the error for a partition that the task does not own.
func (t *Task) errPartition(partition int32) error {
	return fmt.Errorf("state partition %d is not owned by this task (%v)", partition, t.partitions)
}

// Entries calls fn for each of the operator's keys, including its layout record, in the
// encoding of Task.Changes. Call it between epochs. key and value are valid only during
// the call.
func (v *View) Entries(fn func(partition int32, key, value []byte) error) error {
	for _, ts := range v.families() {
		for _, ns := range ts.names {
			if err := ts.by[ns].eachLive(&v.scratch, fn); err != nil {
				return err
			}
		}
	}
	return v.task.failed
}

func (t *Table) eachLive(scratch *[]byte, fn func(partition int32, key, value []byte) error) error {
	buf := appendNamespace(append((*scratch)[:0], t.family.prefix...), t.ns)
	prefix := len(buf)
	defer func() { *scratch = buf }()
	for id := range t.next {
		row := t.row(id)
		if row[rowMeta]&flagLive == 0 {
			continue
		}
		buf = t.appendKey(buf[:prefix], row)
		end := len(buf)
		buf = t.appendValue(buf, row)
		if err := writeEntry(fn, rowPartition(row[rowMeta]), buf[:end:end], buf[end:], 0); err != nil {
			return err
		}
	}
	for _, p := range t.family.view.task.partitions {
		err := t.eachAway(Span{Partition: p}, func(key, value []byte) (bool, error) {
			buf = append(buf[:prefix], key...)
			return true, writeEntry(fn, p, buf, value, 0)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
