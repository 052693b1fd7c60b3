package statestore

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// openScaled opens a store whose files and levels are smaller by a factor.
func openScaled(t testing.TB, scale int64) *Store {
	s := openWithin(t, vfstest.NewMem(), NewBudget(1<<30))
	must(t, s.db.Close())
	scheduler := newCompactions()
	o := databaseOptions(s, scheduler)
	o.EnsureDefaults()
	o.CompactionConcurrencyRange = compactionsAtOnce(1)
	o.LBaseMaxBytes /= scale
	o.FlushSplitBytes /= scale
	for i := range o.TargetFileSizes {
		o.TargetFileSizes[i] /= scale
	}
	s.minFile /= int(scale)
	db, err := pebble.Open("/state/"+databaseDir, o)
	must(t, err)
	s.db = db
	scheduler.allow()
	return s
}

// writtenBytes waits for compactions, and returns what they, flushes and ingestions have written.
func writtenBytes(t testing.TB, s *Store) (bytes uint64) {
	testwait.Until(t, "compactions end", func() bool { return database(s).Metrics().Compact.NumInProgress == 0 })
	for _, level := range database(s).Metrics().Levels {
		bytes += level.TableBytesIngested + level.TableBytesFlushed + level.TableBytesCompacted
	}
	return bytes
}

// TestBytesWrittenForNewKeys is a model of dedup at a fiftieth of the size, with a checkpoint for each million keys.
// The last 16 checkpoints include two compactions of level 0.
func TestBytesWrittenForNewKeys(t *testing.T) {
	testseed.Slow(t)
	const scale, million, slice = 50, 1_000_000 / 50, 4 << 20 / 50
	s := openScaled(t, scale)
	defer s.Close()
	e := &eventIDs{t: t, task: restoreTask(t, s, []int32{0, 1, 2, 3, 4, 5}, &changelog{})}
	var written []uint64
	for i := range 38 {
		e.add(0, i*million, million)
		e.task.Commit()
		if first := e.family().At(0).firstDirty(); int(first) != i*million {
			t.Fatalf("the checkpoint of the rows from %d on looks at the rows from %d on", i*million, first)
		}
		for must(t, e.task.BeginCheckpoint(e.positions())); e.task.Checkpointing(); writtenBytes(t, s) {
			_, err := e.task.StepCheckpoint(slice)
			must(t, err)
		}
		written = append(written, writtenBytes(t, s))
	}
	perKey := (written[37] - written[21]) / (16 * million)
	t.Logf("%d bytes for each key from 22 to 38 million", perKey)
	if perKey > 400 { // the changelog takes the rest of 500
		t.Errorf("a new key costs %d written bytes", perKey)
	}
}
