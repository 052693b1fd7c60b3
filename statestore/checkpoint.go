package statestore

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/cockroachdb/pebble/v2"
)

// errOpenEpoch rejects a call that is allowed only between epochs.
var errOpenEpoch = errors.New("statestore: called inside an epoch; commit or abort it first")

// checkpoint is an incremental pass over the tables that existed at its start. It
// writes the rows that are dirty at its first slice, in Pebble's order.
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
	rest      []run // still to be written
	started   bool  // rest is filled
	large     bool  // its rows are worth files of their own
	key       []byte
	value     []byte
}

// run is the dirty rows that a table has in one partition, sorted.
type run struct {
	table     *Table
	partition int32
	slots     []Slot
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
	t.checkpoint, t.tail = c, 0
	return nil
}

// Checkpointing reports whether a checkpoint is running.
func (t *Task) Checkpointing() bool { return t.checkpoint != nil }

// StepCheckpoint writes about maxBytes more of the running checkpoint. done is true
// once the positions are written, or if none is running. It stops early if Pebble's
// memtables are nearly full, since a write stall would block the task, forever if the
// disk fails. A slice of a large checkpoint waits until its files are synced. Call it between
// epochs. An error is permanent: the store stops writing, and the pipeline must restart from the directory.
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
func (t *Task) writeNow(tables []*Table) (err error) {
	if running := t.checkpoint; running != nil {
		defer func() { // the slots of these tables will change; after an error, their flagSorted is misleading
			running.rest = slices.DeleteFunc(running.rest, func(r run) bool { return r.table.dirty == 0 })
			running.started = running.started && err == nil
		}()
	}
	c, total := &checkpoint{tables: tables}, 0
	for done := len(tables) == 0; !done; {
		if err := t.store.awaitRoom(); err != nil {
			return err
		}
		written := 0
		if written, done, err = t.writeSlice(c, math.MaxInt); err != nil {
			return err
		}
		total += written
	}
	if c.large || total < int(t.store.memTable/4) {
		return nil
	}
	_, err = database(t.store).AsyncFlush() // a memtable has no filter, so it slows the look-up of every new key
	return t.store.errWrite(err)
}

// writeSlice deletes what was dropped, and writes the next rows of a checkpoint as one batch or one set of files.
func (t *Task) writeSlice(c *checkpoint, maxBytes int) (written int, done bool, err error) {
	if err := t.store.needDatabase(); err != nil {
		return 0, false, err
	}
	if !c.started {
		c.start(t)
	}
	step := func(w entryWriter, limit int) (err error) {
		done, err = c.step(t, w, min(maxBytes, limit))
		written = w.Len()
		return err
	}
	if !c.large || maxBytes < t.store.minFile {
		err = t.write(func(batch writeBatch) error {
			return cmp.Or(t.deleteDropped(batch), step(batch, int(t.store.memTable/4)))
		})
		return written, done, err
	}
	if t.hasDropped() {
		if err := t.write(t.deleteDropped); err != nil {
			return 0, false, err
		}
	}
	err = t.ingest(func(files entryWriter) error { return step(files, maxIngestBytes) })
	return written, done, err
}

// start sorts the dirty rows.
func (c *checkpoint) start(task *Task) {
	c.rest, c.started = nil, true
	size := int64(0)
	for _, t := range c.tables {
		if t.dirty == 0 {
			continue
		}
		size += int64(t.dirty) * (8*int64(t.width) + int64(max(t.arena.used-t.arena.dead, 0)/t.idx.used))
		for slots := sortDirty(t); len(slots) > 0; {
			p := t.Partition(slots[0])
			n := sort.Search(len(slots), func(i int) bool { return t.Partition(slots[i]) > p })
			c.rest, slots = append(c.rest, run{t, p, slots[:n]}), slots[n:]
		}
	}
	slices.SortFunc(c.rest, func(a, b run) int {
		return cmp.Or(cmp.Compare(a.partition, b.partition), bytes.Compare(a.table.family.prefix, b.table.family.prefix), cmp.Compare(a.table.ns, b.table.ns))
	})
	c.large = task.store.worthFiles(size, len(task.partitions))
}

// step writes rows until w holds maxBytes, and after the last row the positions.
func (c *checkpoint) step(t *Task, w entryWriter, maxBytes int) (done bool, err error) {
	for len(c.rest) > 0 {
		if finished, err := c.writeRun(&c.rest[0], w, maxBytes); err != nil || !finished {
			return false, err
		}
		if c.rest = c.rest[1:]; w.Len() >= maxBytes && len(c.rest) > 0 {
			return false, nil
		}
	}
	for p, position := range c.positions {
		if err := t.writePosition(w, p, position); err != nil {
			return false, err
		}
	}
	return true, nil
}

// writeRun takes rows from a run until w holds maxBytes.
func (c *checkpoint) writeRun(r *run, w entryWriter, maxBytes int) (finished bool, err error) {
	t := r.table
	if t.family.by[t.ns] != t {
		return true, nil // dropped since
	}
	c.key = t.family.appendEntryKey(c.key[:0], r.partition, t.ns, nil)
	for n, prefix := 0, len(c.key); len(r.slots) > 0; n++ {
		if n%PrefetchRows == 0 {
			next := r.slots[:min(len(r.slots), PrefetchRows)]
			t.Prefetch(next)
			t.PrefetchBlobs(next)
		}
		id := (r.slots[0] - rowHeader) / t.width
		c.key, r.slots = c.key[:prefix], r.slots[1:]
		if err := c.writeRow(t, id, w); err != nil {
			return false, err
		}
		if w.Len() >= maxBytes && len(r.slots) > 0 {
			return false, nil
		}
	}
	t.prune()
	return true, nil
}

// writeRow writes a row of the run whose prefix is in c.key.
func (c *checkpoint) writeRow(t *Table, id uint32, w entryWriter) error {
	row := t.row(id)
	if row[rowMeta]&flagSorted == 0 {
		return nil // freed since; a key that has taken the row is newer than the positions, and out of order
	}
	c.key = t.appendKey(c.key, row)
	t.clean(row)
	if row[rowMeta]&flagLive == 0 {
		t.release(id)
		return w.Delete(c.key, nil)
	}
	row[rowMeta] |= flagDisk
	t.onDisk = true
	c.value = t.appendValue(c.value[:0], row)
	return w.Set(c.key, c.value, nil)
}

// prune detaches a table that has no rows left: live, dead or on disk.
func (t *Table) prune() {
	if t.idx.used == 0 && !t.spill.partial && t.family.by[t.ns] == t {
		t.family.detach(t)
		t.family.recycle(t)
	}
}

// hasDropped reports whether deleteDropped may have something to delete.
func (t *Task) hasDropped() (found bool) {
	t.eachFamily(func(ts *Tables) {
		found = found || len(ts.toDelete) > 0
		for _, over := range ts.swept {
			found = found || over
		}
	})
	return found
}

func (t *Task) deleteDropped(batch writeBatch) (err error) {
	t.eachFamily(func(ts *Tables) { err = errors.Join(err, ts.deleteDropped(batch)) })
	return err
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
	return ts.view.task.deleteKeys(batch, ts.appendEntryKey(nil, partition, first, nil), AfterPrefix(ts.appendEntryKey(nil, partition, last, nil)))
}

// deleteKeys deletes a range of the database's keys in the batch of write, which then reclaims their space.
func (t *Task) deleteKeys(batch writeBatch, from, to []byte) error {
	t.deleted = append(t.deleted, Span{From: from, To: to})
	return batch.DeleteRange(from, to, nil)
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
	if err := t.store.needDatabase(); err != nil {
		return err
	}
	t.disk.invalidate()
	t.flushed, t.deleted = false, nil
	batch := database(t.store).NewBatch()
	defer batch.Close()
	if err := errors.Join(t.writeMeta(batch, t.partitions), fill(batch)); err != nil {
		return t.store.errWrite(t.store.health.fail(err))
	}
	if err := t.store.apply(batch); err != nil {
		return err
	}
	t.store.reclaim(t.deleted)
	return nil
}

// flush waits until the memtables hold nothing of the task's partitions.
func (t *Task) flush() (err error) {
	if !t.flushed {
		err = t.store.Flush()
		t.flushed = err == nil
	}
	return err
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
