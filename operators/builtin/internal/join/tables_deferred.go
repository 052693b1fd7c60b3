package join

import (
	"cmp"
	"errors"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// deferredChanges holds the changes of one input table that a join has postponed because its burst was full. The join's
// result is always the join of the rows that it has applied.
type deferredChanges struct {
	view      *statestore.View
	tables    *statestore.Tables
	remaining bool // some changes are still deferred after this epoch
	// applied is the number of changes that the last epoch had room for. The next epoch takes only twice as many out of
	// state, since it must put back the changes that do not fit.
	applied int

	keys   statekey.Builder
	key    []byte
	slots  []statestore.Slot
	cursor statestore.Cursor
}

// deferredChange is one postponed change. In a tablesJoin it has the key's new row, which is nil for a delete. In an
// existenceJoin it has delta, the change of an element's count.
type deferredChange struct {
	partition       int32
	key, row, trace []byte
	delta           uint64
}

// deferredSpace is the state space of the left input's deferred changes; the right input uses the next.
const deferredSpace = 2

// leastResumed is the lowest limit on the number of changes that an epoch takes out of state.
const leastResumed = 16

func (d *deferredChanges) open(v *statestore.View, input int) (err error) {
	d.view = v
	d.tables, err = v.Paged(deferredSpace+uint8(input), statestore.Layout{Words: 3, Blobs: 2})
	return err
}

func (d *deferredChanges) any() bool { return d.tables.Lookup(0) != nil }

// put stores a change. Its key must not have a deferred change already.
func (d *deferredChanges) put(c deferredChange) error {
	t := d.tables.At(0)
	slot, err := d.keys.UpsertOne(t, c.partition, c.key)
	if err != nil {
		return err
	}
	t.Words()[slot], d.remaining = c.delta, true
	return errors.Join(t.SetBlob(slot, 0, c.row), t.SetBlob(slot, 1, c.trace))
}

// removeKeys removes the deferred changes of the keys in sel. For each change, it calls fn with the key's index in sel
// and the change's delta.
func (d *deferredChanges) removeKeys(keys *statestore.Keys, sel []int32, fn func(i int, delta uint64)) error {
	t := d.tables.At(0)
	d.slots = slices.Grow(d.slots[:0], len(sel))[:len(sel)]
	err := t.Fetch(keys, sel, d.slots)
	for i := 0; i < len(sel) && err == nil; i++ {
		if slot := d.slots[i]; slot != 0 {
			fn(i, t.Words()[slot])
			err = t.Remove(slot)
		}
	}
	return err
}

// resume removes as many changes from state as one epoch should apply, and calls fn with each. A change is valid during
// the call.
func (d *deferredChanges) resume(fn func(deferredChange) error) error {
	t := d.tables.At(0)
	c := &d.cursor
	taken := 0
	d.remaining = false
	for c.Open(t, statestore.Span{Partition: statestore.AllPartitions, Limit: max(leastResumed, 2*d.applied)}); !d.view.OutputFull(taken) && c.Next(); {
		d.slots = slices.Grow(d.slots[:0], len(c.Slots))[:len(c.Slots)]
		if err := t.UpsertFrom(c.Page, c.Slots, d.slots); err != nil {
			return err
		}
		for i, s := range c.Slots {
			d.key = c.Page.Key(d.key[:0], s)
			err := fn(deferredChange{c.Page.Partition(s), d.key, c.Page.Blob(s, 0), c.Page.Blob(s, 1), c.Page.Words()[s]})
			if err = errors.Join(err, t.Remove(d.slots[i])); err != nil {
				return err
			}
		}
		taken, d.remaining = taken+c.Bytes(), !c.Last()
	}
	if !d.remaining && c.Err() == nil {
		d.tables.Drop(0)
	}
	return c.Err()
}

// resume adds some deferred changes of an input to the epoch's changes. A newer change of a key replaces the key's
// deferred change.
func (j *tablesJoin) resume(input int) error {
	d, n := &j.deferred[input], &j.changes[input]
	if j.resumed[input] = d.any(); !j.resumed[input] {
		return nil
	}
	j.sel = n.AppendChanged(j.sel[:0])
	if err := d.removeKeys((*statestore.Keys)(&n.Keys), j.sel, func(int, uint64) {}); err != nil {
		return err
	}
	return d.resume(func(c deferredChange) error {
		n.Put(c.partition, c.key, c.row)
		return j.traces.Put(int64(input), c.partition, c.key, c.trace)
	})
}

// applyUntilFull upserts the changed keys of an input and calls apply with each, until the burst is full. It defers the
// remaining changes, and their keys then count as unchanged in this epoch. mustApply has the exceptions.
func (j *tablesJoin) applyUntilFull(input int, apply func(k int32, slot statestore.Slot) error) error {
	d := &j.deferred[input]
	n := &j.changes[input]
	rows := j.tables[input].At(0)
	from := int32(n.Len())
	d.applied = 0
	err := j.eachChunk(input, 0, func(keys []int32, slots []statestore.Slot) error {
		for i, k := range keys {
			if j.burst.full() {
				from = k
				return cmp.Or(removeEmpty(rows, slots[i:]), errBurstFull)
			}
			if err := apply(k, slots[i]); err != nil {
				return err
			}
			d.applied++
		}
		return nil
	})
	if !errors.Is(err, errBurstFull) {
		return err
	}
	for k := from; k < int32(n.Len()); k++ {
		if !n.Changed(k) {
			continue
		}
		c := deferredChange{partition: n.Keys.Partition[k], key: n.Keys.Key(k)}
		_, c.row = n.Rows(k)
		if input == 0 && j.bothMany {
			if now, err := j.mustApply(c); err != nil {
				return err
			} else if now {
				continue
			}
		}
		c.trace = j.traces.Get(int64(input), c.partition, c.key)
		if err := d.put(c); err != nil {
			return err
		}
		n.Forget(k)
	}
	return j.eachChanged(input, from, apply)
}

// removeEmpty removes the slots that hold no row. They were upserted for changes that are now deferred.
func removeEmpty(t *statestore.Table, slots []statestore.Slot) error {
	for _, s := range slots {
		if t.Blob(s, 0) == nil {
			if err := t.Remove(s); err != nil {
				return err
			}
		}
	}
	return nil
}

// changed reports whether n has a net change for key.
func changed(n *table.NetChanges, key []byte) bool {
	if n.Len() == 0 {
		return false
	}
	k := n.Find(columnar.HashKey(key), key)
	return k >= 0 && n.Changed(k)
}

// resume adds deferred deltas to the counts of the right table's elements. It first adds the delta of every element
// that has changed again in this epoch, whose count could otherwise be negative. It then adds as many other deltas as
// one epoch should apply.
func (j *existenceJoin) resume(operators.Output) error {
	if !j.deferred.any() {
		return nil
	}
	right := j.right.At(0)
	_, j.changed = right.Changed(j.changed[:0])
	j.elements.Reset()
	for _, c := range j.changed {
		j.key = right.Key(j.key[:0], c.Is)
		j.elements.Add(right.Partition(c.Is), j.key, nil)
	}
	keys, all, _ := j.elements.Args()
	if err := j.deferred.removeKeys(keys, all, func(i int, delta uint64) { right.Words()[j.changed[i].Is] += delta }); err != nil {
		return err
	}
	return j.deferred.resume(func(c deferredChange) error {
		slot, err := j.elements.UpsertOne(right, c.partition, c.key)
		if err != nil {
			return err
		}
		right.Words()[slot] += c.delta
		return j.traces.Put(1, c.partition, c.key[:columnar.KeyLen(c.key, j.onKinds)], c.trace)
	})
}
