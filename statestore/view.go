package statestore

import (
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"
)

// View is the state of one operator in one task. It offers three things: byte
// values by (partition, namespace, key) through Get, Put, Delete and Scan; timers;
// and, for operators that work on whole batches, Paged tables. All three can be larger than memory.
//
// All of it is transactional: an aborted epoch's writes are rolled back, and committed
// writes survive crashes and reassignment.
//
// The partition is that of the row's key (columnar.Keys.Partition) or the one
// passed to Operator.Timer. A namespace groups keys that are dropped together, for
// instance a window's end; use 0 where there is none.
type View struct {
	task     *Task
	operator string
	spaces   map[uint8]*Tables
	used     [holdings]int64 // bytes of the budget
	charged  int64           // the part of used that comes from Charge
	share    *usage          // used, summed over the operator's tasks
	resumed  bool            // see resumeSweeps
	popped   []byte          // backs the key that PopTimer returned
	scratch  []byte
	assembly assembly
}

// kvLayout is one blob per key.
var kvLayout = Layout{Words: 1, Blobs: 1}

func (v *View) kv() (*Tables, error) { return v.tables(spaceKV, kvLayout, cached) }

// Get returns the value of a key, or nil. The value is valid until the next write.
func (v *View) Get(partition int32, ns int64, key []byte) ([]byte, error) {
	ts, err := v.kv()
	if err != nil {
		return nil, err
	}
	if t := ts.Lookup(ns); t != nil {
		slot, found, err := t.FetchKey(partition, key)
		if !found {
			return nil, err
		}
		return t.Blob(slot, 0), nil
	}
	return nil, nil
}

// Put sets a value, copying key and value. A nil value is stored as empty. It fails with
// ErrMemory or ErrDisk, for a partition that the task does not own, and for sizes above 16 MiB.
func (v *View) Put(partition int32, ns int64, key, value []byte) error {
	ts, err := v.kv()
	if err != nil {
		return err
	}
	if !v.task.owns(partition) {
		return v.errNotOwned(partition)
	}
	t := ts.At(ns)
	if err := t.loadKey(partition, key); err != nil {
		return err
	}
	slot, err := t.upsertKey(partition, key, xxh3.Hash(key))
	if err != nil {
		return err
	}
	if value == nil {
		value = []byte{}
	}
	return t.SetBlob(slot, 0, value)
}

// Delete removes a key, if it exists.
func (v *View) Delete(partition int32, ns int64, key []byte) error {
	ts, err := v.kv()
	if err != nil {
		return err
	}
	if t := ts.Lookup(ns); t != nil {
		slot, found, err := t.FetchKey(partition, key)
		if !found {
			return err
		}
		return t.Remove(slot)
	}
	return nil
}

// Scan calls fn for the keys in [from, to) of one partition and namespace, in ascending
// byte order, until fn returns false. Nil bounds are open. fn must not write to state
// or retain the key; the value lasts like that of Get. The first scan sorts the namespace, which then stays sorted.
func (v *View) Scan(partition int32, ns int64, from, to []byte, fn func(key, value []byte) bool) error {
	ts, err := v.kv()
	if err != nil {
		return err
	}
	if t := ts.Lookup(ns); t != nil {
		return t.scan(Span{Partition: partition, From: from, To: to}, fn)
	}
	return nil
}

// Drop deletes a namespace of Get and Put in all partitions of the task.
func (v *View) Drop(ns int64) error {
	ts, err := v.kv()
	if err == nil {
		ts.Drop(ns)
	}
	return err
}

// Clear deletes all of the operator's state in this task, including timers and the
// layout record. Handles from Tables stay valid.
func (v *View) Clear() {
	v.assembly = assembly{}
	for _, ts := range v.families() {
		for _, ns := range slices.Clone(ts.names) {
			ts.Drop(ns)
		}
	}
}

// Charge counts memory that the operator holds outside its tables, such as decoded
// rows, in Stats and against the budget. A negative value releases memory; an abort
// releases all of it. The bytes are counted even if Charge returns ErrMemory.
func (v *View) Charge(bytes int64) error {
	v.charged += bytes
	return v.charge(derived, bytes)
}

// families returns those that hold the operator's state and its layout record, by space. After a failed
// read it can be incomplete, and the epoch cannot commit.
func (v *View) families() (all []*Tables) {
	_ = v.resumeSweeps() // see Task.failed
	for _, space := range v.sortedSpaces() {
		if space != spaceSweeps {
			all = append(all, v.spaces[space])
		}
	}
	return all
}

func (v *View) sortedSpaces() []uint8 {
	spaces := make([]uint8, 0, len(v.spaces))
	for s := range v.spaces {
		spaces = append(spaces, s)
	}
	slices.Sort(spaces)
	return spaces
}

func (v *View) errNotOwned(partition int32) error {
	return fmt.Errorf("operator %s: state partition %d is not owned by this task; use the partition of the row's key", v.operator, partition)
}

// Partitions returns the task's state partitions in ascending order. Do not modify the slice.
func (v *View) Partitions() []int32 { return v.task.partitions }
