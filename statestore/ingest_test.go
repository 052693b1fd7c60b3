package statestore

import (
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/vfs/vfstest"
)

func mustHaveNoTemporary(t *testing.T, fsys *vfstest.Mem) {
	t.Helper()
	names, err := fsys.List("/state/" + databaseDir)
	if must(t, err); slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, ".dbtmp") }) {
		t.Fatalf("temporary files are left: %v", names)
	}
}

// TestFaultsOfAnIngestion fails each call to the disk in turn, and also cuts the power there.
func TestFaultsOfAnIngestion(t *testing.T) {
	rng, partitions := newRand(t), []int32{0, 1}
	for failing := int64(1); ; failing++ {
		fsys, log := vfstest.NewMem(), &changelog{records: map[int32][]logRecord{}}
		s := openWithin(t, fsys, NewBudget(64<<20))
		s.minFile = 0
		a := &actor{t: t, rng: rng, task: restoreTask(t, s, partitions, log), m: newModel()}
		for epoch := range uint64(2) {
			must(t, a.task.Checkpoint(log.positions(epoch)))
			for range 60 {
				a.act()
			}
			commitEpoch(t, a.task, log, epoch+1)
			a.m.commit()
		}
		must(t, a.task.write(a.task.deleteDropped), a.task.flush()) // Pebble would pause after a failed flush

		var calls atomic.Int64
		crashed := make(chan *vfstest.Mem, 1)
		fsys.Inject(func(op vfstest.Op, _ string) error {
			if !op.Changes() || calls.Add(1) != failing {
				return nil
			}
			crashed <- fsys.CrashClone(rng)
			return syscall.EIO
		})
		dirty := a.task.Stats().Dirty
		err := a.task.Checkpoint(log.positions(2))
		if fsys.Inject(nil); err != nil {
			mustHaveNoTemporary(t, fsys)
			if again := a.task.Checkpoint(log.positions(2)); !errors.Is(err, ErrDisk) || again == nil {
				t.Fatalf("call %d fails: the checkpoint returns %v, and the next one %v", failing, err, again)
			}
			// The fault can hit a compaction before the checkpoint begins, which then leaves all rows dirty.
			if a.task.Abort(); a.task.Err() == nil && a.task.Stats().Dirty != dirty {
				t.Fatalf("call %d fails with %v: the next epoch could commit, although deleted keys are still on disk", failing, err)
			}
		}
		_ = s.Close() // it may repeat the error
		if len(crashed) == 0 {
			if failing < 20 {
				t.Fatalf("the checkpoint makes only %d calls", failing-1)
			}
			return
		}
		for _, disk := range []*vfstest.Mem{fsys, <-crashed} {
			s := openWithin(t, disk, NewBudget(64<<20))
			mustHaveNoTemporary(t, disk)
			if !maps.Equal(readTask(t, restoreTask(t, s, partitions, log)), a.m.committed) {
				t.Fatalf("call %d fails: another state is restored", failing)
			}
			must(t, s.Close())
		}
	}
}

// A row that a checkpoint has sorted can have another key by the time of its slice.
func TestRowIsReusedDuringCheckpoint(t *testing.T) {
	s, log := openStore(t, vfstest.NewMem()), &changelog{records: map[int32][]logRecord{}}
	defer s.Close()
	s.minFile = 0
	task := restoreTask(t, s, []int32{0}, log)
	v := task.View("a")
	for _, key := range []string{"a", "b", "c"} {
		must(t, v.Put(0, 0, []byte(key), []byte("1")))
	}
	task.Commit()
	must(t, task.BeginCheckpoint(log.positions(1)))
	_, err := task.StepCheckpoint(1)
	must(t, err, v.Delete(0, 0, []byte("b")))
	task.Commit()
	must(t, v.Put(0, 0, []byte("z"), []byte("1")))
	task.Commit()
	if done, err := task.StepCheckpoint(math.MaxInt); !done || task.Stats().Dirty != 1 {
		t.Errorf("the checkpoint returns %v, %v, and leaves %d rows for the next", done, err, task.Stats().Dirty)
	}
}

func TestFilesOfACheckpointDoNotOverlap(t *testing.T) {
	s := openStore(t, vfstest.NewMem())
	defer s.Close()
	task := restoreTask(t, s, []int32{0, 2}, &changelog{})
	for i := range 200 {
		must(t, task.View([]string{"b", "aa"}[i/100]).Put(int32(i%2*2), int64(i%5), []byte{byte(i)}, make([]byte, 10<<10)))
	}
	task.Commit()
	must(t, task.BeginCheckpoint(map[int32]Position{0: {}, 2: {}}))
	for task.Checkpointing() {
		_, err := task.StepCheckpoint(minFileBytes)
		must(t, err)
	}
	if m := database(s).Metrics(); m.Ingest.Count < 5 || m.Levels[0].TablesIngested > 0 {
		t.Errorf("%d ingestions put %d files on top of others", m.Ingest.Count, m.Levels[0].TablesIngested)
	}
}
