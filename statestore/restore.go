package statestore

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// Position returns the position of a partition's loaded or last written checkpoint. If
// there is none, restore from the start of the changelog.
func (t *Task) Position(partition int32) (Position, bool) {
	p, ok := t.positions[partition]
	return p, ok
}

// Restore applies one committed changelog record; value nil is a tombstone. It is
// called between epochs. Replaying a record that is already included is harmless, as long as
// every later one is replayed too; but if the task evicts meanwhile, it must begin at its Position.
// key and value are copied.
func (t *Task) Restore(partition int32, key, value []byte) error {
	if !t.owns(partition) {
		return t.errPartition(partition)
	}
	if t.Sweeping() {
		return errSweeping
	}
	rec, err := parseKey(key)
	if err != nil {
		return fmt.Errorf("restore state partition %d: %w", partition, err)
	}
	t.addToTail(key, value)
	t.restoring = true
	defer func() { t.restoring = false }()
	v := t.viewOf(rec)
	v.resumed = false
	if err := v.restore(partition, key, rec, value); err != nil {
		return fmt.Errorf("restore state partition %d of operator %s: %w", partition, rec.operator, err)
	}
	return nil
}

func (v *View) restoreValue(partition int32, rec recordKey, value []byte) error {
	table := v.restoreTable(rec)
	id, err := table.put(partition, rec.user)
	if err != nil {
		return err
	}
	if table.row(id)[rowMeta]&flagLive == 0 {
		table.revive(id)
	}
	table.markDirty(id)
	for _, ref := range table.blobWords(table.row(id)) {
		table.arena.drop(ref)
	}
	err = table.decodeInto(table.row(id), value)
	table.commitArena()
	return cmp.Or(err, table.account())
}

func (v *View) restoreTombstone(partition int32, rec recordKey) error {
	table := v.restoreFamily(rec.space).by[rec.ns]
	if table == nil || !table.spill.partial && table.inMemory(partition, rec.user) == nil {
		return nil
	}
	id, err := table.put(partition, rec.user)
	if err != nil {
		return err
	}
	row := table.row(id)
	if row[rowMeta]&flagLive != 0 {
		table.kill(id)
	}
	if row[rowMeta]&flagDisk != 0 {
		table.markDirty(id)
	} else {
		table.clean(row)
		table.release(id)
	}
	table.commitArena()
	table.prune()
	return nil
}

// viewOf returns the view of a record's operator, without allocating if it exists.
func (t *Task) viewOf(rec recordKey) *View {
	if v := t.views[string(rec.operator)]; v != nil {
		return v
	}
	return t.View(string(rec.operator))
}

// restoreFamily returns a table family, which is raw until its operator opens it.
func (v *View) restoreFamily(space uint8) *Tables {
	ts := v.spaces[space]
	if ts == nil {
		ts = newTables(v, space, kvLayout)
		ts.raw = true
		v.spaces[space] = ts
	}
	return ts
}

func (v *View) restoreTable(rec recordKey) *Table {
	ts := v.restoreFamily(rec.space)
	if ts.last != nil && ts.last.ns == rec.ns {
		return ts.last
	}
	table := ts.by[rec.ns]
	if table == nil {
		table = ts.make(rec.ns)
	}
	ts.last = table
	return table
}

func (t *Table) markDirty(id uint32) {
	if row := t.row(id); row[rowMeta]&flagDirty == 0 {
		row[rowMeta] |= flagDirty
		t.dirtyFrom = min(t.firstDirty(), id)
		t.dirty++
	}
}

// firstDirty returns the id from which dirty rows can occur. New rows are appended, so a checkpoint of new keys
// need not look at the old ones.
func (t *Table) firstDirty() uint32 {
	if t.dirty == 0 {
		return t.next
	}
	return t.dirtyFrom
}

// commitArena marks the strings added by a load or restore as committed.
func (t *Table) commitArena() {
	t.loaded = false
	t.arena.commit()
	if t.arena.needsCompaction() {
		t.compact()
	}
}

// Wipe deletes a partition from memory and disk, so that it can be restored from the
// start of the changelog. Call it between epochs.
func (t *Task) Wipe(partition int32) error {
	if !t.owns(partition) {
		return t.errPartition(partition)
	}
	if t.Changed() {
		return errOpenEpoch
	}
	err := t.write(func(batch writeBatch) error {
		return t.deleteKeys(batch, appendPartition(nil, partition), appendPartition(nil, partition+1))
	})
	if err != nil {
		return fmt.Errorf("wipe state partition %d: %w", partition, err)
	}
	t.checkpoint = nil
	delete(t.positions, partition)
	for _, v := range t.views {
		maps.DeleteFunc(v.assembly.broken, func(head headKey, _ bool) bool { return head.partition == partition })
	}
	t.sweeps = slices.DeleteFunc(t.sweeps, func(s *sweep) bool { return s.partition == partition })
	t.eachFamily(func(ts *Tables) {
		maps.DeleteFunc(ts.swept, func(at place, _ bool) bool { return at.partition == partition })
	})
	t.eachTable(func(table *Table) {
		table.forget(partition)
		if table.spill.partial && table.isEmpty() {
			table.spill = spill{}
			table.prune()
		}
	})
	return t.failed
}

// forget frees a partition's rows without undo records or tombstones. The caller deletes them from Pebble.
func (t *Table) forget(partition int32) {
	t.spill.rough = t.spill.partial
	for id := range t.next {
		row := t.row(id)
		if row[rowMeta] == 0 || rowPartition(row[rowMeta]) != partition {
			continue
		}
		if row[rowMeta]&flagLive != 0 {
			t.kill(id)
		}
		t.clean(row)
		t.release(id)
	}
	t.commitArena()
}
