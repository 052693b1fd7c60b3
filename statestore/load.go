package statestore

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// maxSmallStore is the most that is read at the start, in about a second.
const maxSmallStore = 32 << 20

// isSmall reports whether the store is read whole at the start. Its tables then need no reads later.
func (s *Store) isSmall() bool {
	_, limit := s.budget.MemoryBytes()
	return s.DiskBytes() <= min(limit/8, maxSmallStore)
}

// Load opens the last flushed checkpoint of the task's partitions. Call it once, first. Of a store that
// is not small it reads only the positions and the namespaces, whose tables start partial.
func (t *Task) Load() error {
	if t.store.lazy.absent.Load() {
		return nil
	}
	t.restoring = true
	defer func() { t.restoring = false }()
	small := t.store.isSmall()
	for _, p := range t.partitions {
		if err := t.loadPartition(p, small); err != nil {
			return fmt.Errorf("load state partition %d: %w", p, err)
		}
	}
	t.eachTable((*Table).commitArena)
	return nil
}

func (t *Task) loadPartition(partition int32, small bool) error {
	lower := appendPartition(nil, partition)
	iter, err := database(t.store).NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: appendPartition(nil, partition+1)})
	if err != nil {
		return t.failRead(err)
	}
	defer iter.Close()
	if !iter.First() {
		return t.checkRead(iter)
	}
	if key := iter.Key()[len(lower):]; len(key) != 1 || key[0] != positionMark {
		return t.Wipe(partition) // evicted rows, from before the first checkpoint
	}
	if t.positions[partition], err = parsePosition(iter.Value()); err != nil {
		return err
	}
	for iter.Next(); iter.Valid() && err == nil; {
		var rec recordKey
		if rec, err = parseKey(iter.Key()[len(lower):]); err != nil {
			break
		}
		table := t.viewOf(rec).restoreTable(rec)
		if used, limit := t.budget.MemoryBytes(); small && used < limit/2 || rec.space == spaceLayout || rec.space == spaceSweeps {
			err = table.addRow(partition, rec.user, iter.Value(), flagDisk)
			err = cmp.Or(err, table.account())
			iter.Next()
		} else {
			err = skipTable(table, iter, len(iter.Key())-len(rec.user))
		}
		table.onDisk = true
	}
	return cmp.Or(t.checkRead(iter), err)
}

func (t *Task) checkRead(iter iterator) error {
	if err := iter.Error(); err != nil {
		return t.failRead(err)
	}
	return nil
}

// skipTable leaves the rest of the table's keys in a partition on disk, and moves the iterator past them. It
// counts a few, and estimates more from their size.
func skipTable(t *Table, iter *pebble.Iterator, prefix int) error {
	const counted, entryOverhead = 32, 8
	from := slices.Clone(iter.Key())
	end := AfterPrefix(from[:prefix])
	keys, size := 0, 0
	for ; iter.Valid() && slices.Compare(iter.Key(), end) < 0; iter.Next() {
		if keys == counted {
			bytes, err := database(t.family.view.task.store).EstimateDiskUsage(from, end)
			if err != nil {
				return t.family.view.task.failRead(err)
			}
			keys, t.spill.rough = max(keys, int(bytes)*keys/size), true
			iter.SeekGE(end)
			break
		}
		value := iter.LazyValue()
		keys, size = keys+1, size+len(iter.Key())-prefix+value.Len()+entryOverhead
	}
	t.spill.add(keys, nil)
	return nil
}
