package statestore

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrMemory is wrapped by writes that would take the store beyond its budget.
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
//	Checkpoint (between epochs), Store.Flush
//	Release                           the partitions are free again
//
// Invariants:
//
//  1. Between epochs the tables hold exactly the state after the last committed
//     epoch.
//  2. Applying an epoch's Changes in order to the state before it yields the state after it.
//  3. Pebble never holds an uncommitted value. After a crash, replaying the changelog
//     from its recorded position yields the state of invariant 1.
type Task struct {
	store      *Store
	partitions []int32 // ascending
	positions  map[int32]Position
	views      map[string]*View

	// State of the open epoch.
	mark    uint32   // counts epochs; rows saved for undo carry it
	touched []*Table // with undo records, in the order of first writes
	created []*Table
	dropped []*Table

	derived    bool        // there are no epochs; see View.Scratch
	checkpoint *checkpoint // running, or nil
	charged    int64       // bytes of the budget
	restoring  bool        // existing state is being charged; see charge
	released   bool
	scratch    []byte
	moving     movingKeys // scratch for UpsertFrom
}

func newTask(s *Store, partitions []int32) *Task {
	return &Task{store: s, partitions: partitions, mark: 1,
		positions: map[int32]Position{}, views: map[string]*View{}}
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
		v.share = t.store.budget.share(v.operator)
		t.views[v.operator] = v
	}
	return v
}

// Operators returns the sorted names of all operators with state in the task, including
// unopened ones from an older version of the pipeline.
func (t *Task) Operators() []string {
	var names []string
	for name, v := range t.views {
		for _, ts := range v.spaces {
			if _, found := ts.First(); found {
				names = append(names, name)
				break
			}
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
// are valid only during the call. Changes stops at fn's first error and returns it.
func (t *Task) Changes(fn func(partition int32, key, value []byte) error) error {
	for _, table := range t.dropped {
		if err := table.eachDropped(&t.scratch, fn); err != nil {
			return err
		}
	}
	for _, table := range t.touched {
		if err := table.eachChanged(&t.scratch, fn); err != nil {
			return err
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
		if was[undoMeta]&flagLive != 0 {
			wasLen = t.valueBound(was)
		}
		if what == removed {
			return writeEntry(fn, rowPartition(row[rowMeta]), buf, nil, wasLen)
		}
		buf = t.appendValue(buf, row)
		return writeEntry(fn, rowPartition(row[rowMeta]), buf[:end:end], buf[end:], wasLen)
	})
}

// eachDropped emits a tombstone for each committed key of a dropped table, except keys
// that the epoch has recreated.
func (t *Table) eachDropped(scratch *[]byte, fn func(partition int32, key, value []byte) error) error {
	buf := appendNamespace(append((*scratch)[:0], t.family.prefix...), t.ns)
	prefix := len(buf)
	defer func() { *scratch = buf }()
	recreated := t.family.Lookup(t.ns)
	for id := range t.next {
		row := t.row(id)
		if row[rowMeta]&flagLive == 0 {
			continue
		}
		buf = t.appendKey(buf[:prefix], row)
		partition := rowPartition(row[rowMeta])
		replaced := false
		if recreated != nil {
			_, replaced = recreated.lookup(partition, buf[prefix:])
		}
		var err error
		if replaced {
			err = deletePieces(fn, partition, buf, 0, t.valueBound(row))
		} else {
			err = writeEntry(fn, partition, buf, nil, t.valueBound(row))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Commit makes the changes since the last Commit or Abort final.
func (t *Task) Commit() {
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
		v.uncharge(v.charged)
		v.charged = 0
	}
	t.endEpoch()
}

func (t *Task) endEpoch() {
	clear(t.touched)
	clear(t.created)
	clear(t.dropped)
	t.touched, t.created, t.dropped = t.touched[:0], t.created[:0], t.dropped[:0]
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
	Keys        int64 // live keys
	Dirty       int64 // committed entries that no checkpoint has written yet
	Uncommitted int64 // bytes of undo records in the open epoch
	Namespaces  int64 // tables, for instance open windows
}

// Stats returns the task's current size. It costs a few nanoseconds per table.
func (t *Task) Stats() Stats {
	s := Stats{Bytes: t.charged}
	t.eachTable(func(table *Table) {
		s.Keys += int64(table.live)
		s.Dirty += int64(table.dirty)
		s.Namespaces++
	})
	for _, table := range t.touched {
		s.Uncommitted += 8 * int64(len(table.undo))
	}
	return s
}

// Size returns Stats.Bytes and the number of keys that operators have stored. Unlike Stats.Keys,
// that excludes timers and layout records. It does not allocate.
func (t *Task) Size() (keys, bytes int64) {
	for _, v := range t.views {
		for space, tables := range v.spaces {
			if space == spaceTimers || space == spaceLayout {
				continue
			}
			for _, table := range tables.by {
				keys += int64(table.live)
			}
		}
	}
	return keys, t.charged
}

// Release returns the partitions to the store. It rolls back an open epoch and drops
// state that was not checkpointed, which the changelog still holds.
func (t *Task) Release() {
	if t.released {
		return
	}
	t.released = true
	t.Abort()
	for _, v := range t.views {
		v.uncharge(v.size)
	}
	t.views, t.checkpoint = map[string]*View{}, nil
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
	for _, space := range v.sortedSpaces() {
		ts := v.spaces[space]
		for _, ns := range ts.names {
			if err := ts.by[ns].eachLive(&v.scratch, fn); err != nil {
				return err
			}
		}
	}
	return nil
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
	return nil
}
