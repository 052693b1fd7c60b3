package statestore

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// errOpenEpoch rejects a call that is allowed only between epochs.
var errOpenEpoch = errors.New("statestore: called inside an epoch; commit or abort it first")

// checkpoint is an incremental pass over the tables that existed at its start. It
// writes the rows that are dirty when it reaches them.
//
// Writing a million entries at once would stall the task for a third of a second, so it
// runs in slices between epochs. Entries written late are newer than the positions.
// Replay repairs that, because records hold full values and the changelog is replayed
// to its end. A namespace dropped meanwhile is deleted by the next slice, not the next
// checkpoint: keys removed before the positions may still be on disk, and the drop
// emitted no tombstones for them. The positions are written last, and Pebble loses only
// its latest writes, so a stored position implies all state before it.
type checkpoint struct {
	positions map[int32]Position
	tables    []*Table
	rest      []Slot // of tables[0], sorted, still to be written
	started   bool   // rest is filled
	key       []byte
	value     []byte
}

// Checkpoint writes all committed, dirty entries with the given positions, one per
// partition of the task. It is called between epochs and is durable after the next
// Store.Flush. It is BeginCheckpoint and StepCheckpoint until done.
func (t *Task) Checkpoint(positions map[int32]Position) error {
	if err := t.BeginCheckpoint(positions); err != nil {
		return err
	}
	for {
		if done, err := t.StepCheckpoint(math.MaxInt); done || err != nil {
			return err
		}
		if err := t.store.awaitRoom(); err != nil {
			return err
		}
	}
}

// BeginCheckpoint starts a checkpoint that StepCheckpoint writes in slices between epochs.
// positions must be those of the last committed epoch. It replaces a running checkpoint.
func (t *Task) BeginCheckpoint(positions map[int32]Position) error {
	if t.Changed() {
		return errOpenEpoch
	}
	for _, p := range t.partitions {
		if _, ok := positions[p]; !ok {
			return fmt.Errorf("checkpoint: no position for state partition %d", p)
		}
	}
	c := &checkpoint{positions: map[int32]Position{}}
	for _, p := range t.partitions {
		c.positions[p], t.meta[p] = positions[p], positions[p].Meta
	}
	t.eachTable(func(table *Table) {
		if table.dirty > 0 {
			c.tables = append(c.tables, table)
		}
	})
	t.checkpoint = c
	return nil
}

// Checkpointing reports whether a checkpoint is running.
func (t *Task) Checkpointing() bool { return t.checkpoint != nil }

// StepCheckpoint writes about maxBytes more of the running checkpoint. done is true
// once the positions are written, or if none is running. It stops early if Pebble's
// memtables are nearly full, since a write stall would block the task, forever if the
// disk fails. Call it between epochs. An error is permanent: the store stops writing,
// and the pipeline must restart from the directory.
func (t *Task) StepCheckpoint(maxBytes int) (done bool, err error) {
	if t.Changed() {
		return false, errOpenEpoch
	}
	if err := t.store.health.failed(); err != nil && t.checkpoint != nil {
		t.checkpoint = nil
		return false, t.store.errWrite(err)
	}
	for t.checkpoint != nil && maxBytes > 0 && !t.store.stalled() {
		written, done, err := t.writeSlice(t.checkpoint, maxBytes)
		if err != nil {
			t.checkpoint = nil
			return false, err
		}
		if done {
			t.checkpoint = nil
		}
		maxBytes -= written
	}
	return t.checkpoint == nil, nil
}

// writeNow writes the dirty rows of some tables, without a position, and waits while Pebble is behind.
func (t *Task) writeNow(tables []*Table) error {
	c, total := &checkpoint{tables: tables}, 0
	for done := len(tables) == 0; !done; {
		err := t.store.awaitRoom()
		if err != nil {
			return err
		}
		written := 0
		if written, done, err = t.writeSlice(c, math.MaxInt); err != nil {
			return err
		}
		total += written
	}
	if running := t.checkpoint; running != nil && len(running.tables) > 0 && slices.Contains(tables, running.tables[0]) {
		running.rest, running.started = nil, true // they are written, and their slots will change
	}
	if total < int(t.store.memTable/4) {
		return nil
	}
	_, err := database(t.store).AsyncFlush() // a memtable has no filter, so it slows the look-up of every new key
	return t.store.errWrite(err)
}

// writeSlice writes one batch of a checkpoint.
func (t *Task) writeSlice(c *checkpoint, maxBytes int) (written int, done bool, err error) {
	err = t.write(func(batch writeBatch) (err error) {
		done, err = c.step(t, batch, min(maxBytes, int(t.store.memTable/4)))
		written = batch.Len()
		return err
	})
	return written, done, err
}

func (c *checkpoint) step(t *Task, batch writeBatch, maxBytes int) (done bool, err error) {
	t.eachFamily(func(ts *Tables) {
		err = errors.Join(err, ts.deleteDropped(batch))
	})
	if err != nil {
		return false, err
	}
	for len(c.tables) > 0 {
		finished, err := c.writeTable(c.tables[0], batch, maxBytes)
		if err != nil || !finished {
			return false, err
		}
		c.tables, c.rest, c.started = c.tables[1:], nil, false
		if batch.Len() >= maxBytes && len(c.tables) > 0 {
			return false, nil
		}
	}
	for p, position := range c.positions {
		if err := t.writePosition(batch, p, position); err != nil {
			return false, err
		}
	}
	return true, nil
}

// writeTable writes dirty rows of a table until the batch is full.
func (c *checkpoint) writeTable(t *Table, batch writeBatch, maxBytes int) (finished bool, err error) {
	if t.family.by[t.ns] != t {
		return true, nil // dropped since
	}
	if !c.started && t.dirty > 0 {
		c.rest, c.started = sortDirty(t), true
	}
	for len(c.rest) > 0 {
		if len(c.rest)%PrefetchRows == 0 {
			t.Prefetch(c.rest[:PrefetchRows])
		}
		slot := c.rest[0]
		c.rest = c.rest[1:]
		if err := c.writeRow(t, (slot-rowHeader)/t.width, batch); err != nil {
			return false, err
		}
		if batch.Len() >= maxBytes && len(c.rest) > 0 {
			return false, nil
		}
	}
	t.prune()
	return true, nil
}

func (c *checkpoint) writeRow(t *Table, id uint32, batch writeBatch) error {
	row := t.row(id)
	if row[rowMeta]&flagDirty == 0 {
		return nil // freed since
	}
	c.key = t.appendKey(t.family.appendEntryKey(c.key[:0], rowPartition(row[rowMeta]), t.ns, nil), row)
	t.clean(row)
	if row[rowMeta]&flagLive == 0 {
		t.release(id)
		return batch.Delete(c.key, nil)
	}
	row[rowMeta] |= flagDisk
	t.onDisk = true
	c.value = t.appendValue(c.value[:0], row)
	return batch.Set(c.key, c.value, nil)
}

// prune detaches a table that has no rows left: live, dead or on disk.
func (t *Table) prune() {
	if t.idx.used == 0 && !t.spill.partial && t.family.by[t.ns] == t {
		t.family.detach(t)
		t.family.recycle(t)
	}
}

// deleteDropped deletes the namespaces dropped by committed epochs, in ranges that span no existing
// namespace and no sweep. A recreated namespace may bound a range, since none of it is on disk yet.
func (ts *Tables) deleteDropped(batch writeBatch) error {
	if err := ts.deleteSwept(batch); err != nil {
		return err
	}
	slices.Sort(ts.toDelete)
	for rest := ts.toDelete; len(rest) > 0; {
		n := 1
		for n < len(rest) && len(ts.swept) == 0 && !ts.anyBetween(rest[n-1], rest[n]) {
			n++
		}
		for _, p := range ts.view.task.partitions {
			if ts.hides(p, rest[0]) {
				continue
			}
			if err := ts.deleteRange(batch, p, rest[0], rest[n-1]); err != nil {
				return err
			}
		}
		rest = rest[n:]
	}
	ts.toDelete = ts.toDelete[:0]
	return nil
}

// deleteRange deletes a partition's namespaces from first to last, inclusive.
func (ts *Tables) deleteRange(batch writeBatch, partition int32, first, last int64) error {
	return batch.DeleteRange(ts.appendEntryKey(nil, partition, first, nil), AfterPrefix(ts.appendEntryKey(nil, partition, last, nil)), nil)
}

// anyBetween reports whether a namespace in (from, to) exists.
func (ts *Tables) anyBetween(from, to int64) bool {
	i, found := slices.BinarySearch(ts.names, from)
	if found {
		i++
	}
	return i < len(ts.names) && ts.names[i] < to
}

// write fills and applies one batch.
func (t *Task) write(fill func(writeBatch) error) error {
	t.disk.close()
	batch := database(t.store).NewBatch()
	defer batch.Close()
	if err := errors.Join(t.writeMeta(batch), fill(batch)); err != nil {
		return t.store.errWrite(t.store.health.fail(err))
	}
	return t.store.apply(batch)
}

// apply writes a batch. After an error memory and disk may disagree, so the store stops writing.
func (s *Store) apply(batch writeBatch) error {
	if err := s.health.failed(); err != nil {
		return s.errWrite(err)
	}
	if err := batch.Commit(pebble.NoSync); err != nil {
		return s.errWrite(s.health.fail(err))
	}
	return s.errWrite(s.health.failed())
}
