package statestore

import (
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// TestDropOfALargeTable: a day of dedup that fitted in memory got all its tombstones in one epoch, so
// nothing committed meanwhile. Afterwards most of its files stayed on the disk.
func TestDropOfALargeTable(t *testing.T) {
	const checkpoints, perCheckpoint, dirty, kept = 3, sweepRows / 2, 1000, 5000
	const keys = checkpoints*perCheckpoint + dirty
	for name, evicted := range map[string]bool{"in memory": false, "on disk": true} {
		t.Run(name, func(t *testing.T) {
			s := openWithin(t, vfstest.NewMem(), NewBudget(1<<30))
			defer s.Close()
			s.maxDrop = sweepRows
			e := &eventIDs{t: t, task: restoreTask(t, s, []int32{0, 1}, &changelog{})}
			e.add(2, 0, kept)
			for i := range checkpoints {
				e.add(1, i*perCheckpoint, perCheckpoint)
				e.task.Commit()
				must(t, e.task.Checkpoint(e.positions()))
			}
			if evicted {
				e.moveToDisk(1)
			}
			e.add(1, keys-dirty, dirty)
			e.task.Commit()
			before := s.DiskBytes()

			deleted := map[string]bool{}
			for e.family().Drop(1); e.task.Changed() || e.task.Sweeping(); e.task.Commit() {
				tombstones := 0
				must(t, e.task.Changes(func(_ int32, key, value []byte) error {
					rec, err := parseKey(key)
					if rec.space != spaceSweeps && value == nil {
						deleted[string(key)] = true
						tombstones++
					}
					return err
				}))
				if tombstones > sweepRows+dirty {
					t.Fatalf("one epoch has %d tombstones", tombstones)
				}
			}
			if len(deleted) != keys {
				t.Errorf("%d of %d keys have a tombstone", len(deleted), keys)
			}
			must(t, e.task.Checkpoint(e.positions()))
			testwait.Until(t, "the disk is freed", func() bool { return s.DiskBytes() < before/10 })
			e.check(1, 0, kept, 0)
			e.moveToDisk(2)
			e.check(2, 0, 2*kept, kept)
		})
	}
}
