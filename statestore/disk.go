package statestore

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/cockroachdb/pebble/v2"
)

// ErrDisk is wrapped by errors of the state directory: a failed read or write, a full disk, or damage.
// The open epoch must be aborted. Committed state is safe in the changelog.
var ErrDisk = errors.New("the state directory has failed")

// DiskError is the type of every ErrDisk. Its text is one sentence: what has failed, where, and what to do.
type DiskError struct {
	dir, action string
	cause       error
}

func (e *DiskError) Error() string {
	if errors.Is(e.cause, ErrDamaged) {
		return fmt.Sprintf("state directory %s: %v", e.dir, e.cause)
	}
	cause, _, _ := strings.Cut(e.cause.Error(), "\n")
	remedy := "free some space on that disk or repair it"
	if e.action == "read" {
		remedy = "repair that disk, or remove the directory to restore it from the changelog"
	}
	return fmt.Sprintf("state directory %s: a %s failed (%s); nothing is lost, so %s, and start again", e.dir, e.action, cause, remedy)
}

func (e *DiskError) Unwrap() []error { return []error{ErrDisk, e.cause} }

// errWrite wraps the error of a write or flush, if there is one.
func (s *Store) errWrite(err error) error {
	if err == nil || errors.Is(err, ErrDisk) {
		return err
	}
	return &DiskError{s.dir, "write", err}
}

// failRead records a failed read, so that the epoch cannot commit even if an operator ignores it.
func (t *Task) failRead(err error) error {
	if damage := t.store.health.failed(); errors.Is(damage, ErrDamaged) {
		err = damage
	}
	t.failed = &DiskError{t.store.dir, "read", err}
	return t.failed
}

// diskReader is a task's view of Pebble. Its iterator must not outlive the task's next write, and ends
// with the epoch, since it keeps files and memtables alive.
type diskReader struct {
	direct directReader
	iter   iterator // for the keys that direct declines
	key    []byte   // the last one that get was asked for
	absent bool     // it was not found; a Put often follows its Get
	misses []miss
	ahead  []byte // scratch for readAhead
}

func (d *diskReader) close() {
	if d.iter != nil {
		_ = d.iter.Close() // get has reported its errors
	}
	d.iter, d.absent = nil, false
}

func (d *diskReader) endEpoch(s *Store) {
	d.close()
	d.direct.endEpoch(s)
}

// invalidate must precede each write of the task.
func (d *diskReader) invalidate() {
	d.close()
	d.direct.dropList()
}

func (d *diskReader) free(s *Store) {
	d.close()
	d.direct.free(s)
}

// get returns the value of a key on disk, or nil. It is valid until the next get.
func (t *Table) get(partition int32, key []byte) (value []byte, err error) {
	task := t.family.view.task
	if !t.hasDisk(partition) {
		return nil, nil
	}
	d := &task.disk
	last := len(d.key)
	d.key = t.family.appendEntryKey(d.key, partition, t.ns, key)
	again := d.absent && bytes.Equal(d.key[:last], d.key[last:])
	d.key = d.key[:copy(d.key, d.key[last:])]
	if again {
		return nil, nil
	}
	task.misses++
	if value, answered := d.direct.get(task, partition, d.key); answered {
		d.absent = value == nil
		return value, nil
	}
	if d.iter == nil {
		task.budget.reading.Store(true)
		// Most keys that are not in memory are new, and only the last level's filters can say so.
		if d.iter, err = newIterator(task.store, &pebble.IterOptions{UseL6Filters: true}); err != nil {
			return nil, task.failRead(err)
		}
	}
	if d.absent = !d.iter.SeekPrefixGE(d.key); d.absent {
		err = d.iter.Error()
	} else {
		value, err = d.iter.ValueAndErr()
	}
	if err != nil {
		d.close()
		return nil, task.failRead(err)
	}
	return value, nil
}

// readAhead prepares a get of the key.
func (t *Table) readAhead(partition int32, key []byte) {
	task := t.family.view.task
	d := &task.disk
	d.ahead = t.family.appendEntryKey(d.ahead[:0], partition, t.ns, key)
	d.direct.readAhead(task.store, partition, d.ahead)
}

// diskScan visits a span of one partition and namespace on disk, whatever is in memory.
type diskScan struct {
	task       *Task
	iter       iterator
	prefix     int // bytes before the user's key
	reverse    bool
	started    bool
	key, value []byte // valid until next
	err        error
}

func (ts *Tables) scanDisk(ns int64, s Span) *diskScan {
	d := &diskScan{task: ts.view.task, reverse: s.Reverse}
	lower := ts.appendEntryKey(nil, s.Partition, ns, s.From)
	d.prefix = len(lower) - len(s.From)
	upper := AfterPrefix(lower[:d.prefix])
	if s.To != nil {
		upper = ts.appendEntryKey(nil, s.Partition, ns, s.To)
	}
	if bytes.Compare(lower, upper) < 0 {
		d.iter, d.err = newIterator(d.task.store, &pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	}
	return d
}

// next moves to the next key. After false, close says whether the scan has failed.
func (d *diskScan) next() (found bool) {
	switch {
	case d.iter == nil || d.err != nil:
		return false
	case !d.started && d.reverse:
		found = d.iter.Last()
	case !d.started:
		found = d.iter.First()
	case d.reverse:
		found = d.iter.Prev()
	default:
		found = d.iter.Next()
	}
	d.started = true
	if !found {
		d.err = d.iter.Error()
		return false
	}
	d.key = d.iter.Key()[d.prefix:]
	d.value, d.err = d.iter.ValueAndErr()
	return d.err == nil
}

func (d *diskScan) close() error {
	if d.iter != nil {
		_ = d.iter.Close() // its error is d.err
	}
	if d.err != nil {
		return d.task.failRead(d.err)
	}
	return nil
}

// each calls fn for every entry while it asks for more, and closes the scan.
func (d *diskScan) each(fn func(key, value []byte) (more bool, err error)) (err error) {
	for more := true; more && err == nil && d.next(); {
		more, err = fn(d.key, d.value)
	}
	if failed := d.close(); failed != nil {
		return failed
	}
	return err
}

// hasDisk reports whether the disk can hold rows of the table's partition that are not in memory.
func (t *Table) hasDisk(partition int32) bool {
	return t.spill.partial && !t.family.hides(partition, t.ns) && t.family.view.task.owns(partition)
}

// eachOnDisk visits a span of one partition on disk, including the keys that memory overrides.
func (t *Table) eachOnDisk(s Span, fn func(key, value []byte) (more bool, err error)) error {
	if !t.hasDisk(s.Partition) {
		return nil
	}
	return t.family.scanDisk(t.ns, s).each(fn)
}

// eachAway visits the keys of a span that are only on disk.
func (t *Table) eachAway(s Span, fn func(key, value []byte) (more bool, err error)) error {
	return t.eachOnDisk(s, func(key, value []byte) (bool, error) {
		if t.inMemory(s.Partition, key) != nil {
			return true, nil
		}
		return fn(key, value)
	})
}

// isEmpty reports whether the table has no key, neither in memory nor on disk. After a failed read it
// says no, and the epoch cannot commit.
func (t *Table) isEmpty() bool {
	empty := t.live == 0
	found := func(_, _ []byte) (bool, error) { empty = false; return false, nil }
	for _, p := range t.family.view.task.partitions {
		if !empty || t.eachAway(Span{Partition: p}, found) != nil {
			return false
		}
	}
	return empty
}
