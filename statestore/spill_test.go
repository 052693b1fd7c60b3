package statestore

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func openWithin(t testing.TB, fsys *vfstest.Mem, b *Budget) *Store {
	t.Helper()
	s, err := Open(Options{FS: fsys, Dir: "/state", Identity: testIdentity, Budget: b, MemTableBytes: 256 << 10, Logger: slog.New(slog.DiscardHandler)})
	must(t, err)
	return s
}

// spilling is a worker whose tasks share the partitions, and whose state is often on disk.
type spilling struct {
	t      *testing.T
	rng    *rand.Rand
	budget *Budget
	disks  [2]*vfstest.Mem // the first is in use; the other is that of a worker that once ran
	store  *Store
	actors []*actor
	log    *changelog
}

// start restores the state, with the partitions grouped anew.
func (w *spilling) start(state map[modelKey]string) {
	w.store, w.actors = openWithin(w.t, w.disks[0], w.budget), nil
	w.store.minFile = []int{0, 100, minFileBytes}[w.rng.IntN(3)]
	w.store.maxDrop = []int{0, 3, maxDropRows}[w.rng.IntN(3)]
	for partitions := range slices.Chunk([]int32{0, 1, 2, 3, 4, 5}, []int{2, 3, 6}[w.rng.IntN(3)]) {
		task, err := w.store.Task(partitions)
		must(w.t, err, task.Load())
		for _, p := range partitions {
			pos, _ := task.Position(p)
			for _, r := range w.log.records[p][pos.Offset:] {
				if r.key != "" {
					must(w.t, task.Restore(p, []byte(r.key), r.value))
				}
				if w.rng.IntN(200) == 0 {
					must(w.t, task.Evict())
				}
			}
		}
		a := &actor{t: w.t, rng: w.rng, task: task, m: &model{now: maps.Clone(state)}}
		maps.DeleteFunc(a.m.now, func(k modelKey, _ string) bool { return !task.owns(k.partition) })
		a.m.commit()
		a.check("a restart")
		w.actors = append(w.actors, a)
	}
}

// stop returns the committed state.
func (w *spilling) stop() map[modelKey]string {
	state := map[modelKey]string{}
	for _, a := range w.actors {
		maps.Copy(state, a.m.committed)
		a.task.Release()
	}
	must(w.t, w.store.Close())
	return state
}

// compact blanks some of the records that a later one replaces.
func (w *spilling) compact() {
	for _, records := range w.log.records {
		later := map[string]bool{}
		for i, r := range slices.Backward(records) {
			if later[r.key] && w.rng.IntN(4) > 0 {
				records[i] = logRecord{}
			}
			later[r.key] = true
		}
	}
}

func (w *spilling) epoch(a *actor, number uint64) {
	for range w.rng.IntN(50) {
		a.act()
	}
	if w.rng.IntN(8) == 0 {
		a.check("writes")
	}
	if w.rng.IntN(5) == 0 {
		must(w.t, a.task.Changes(func(int32, []byte, []byte) error { return nil }))
		a.task.Abort()
		a.m.abort()
		a.check("an abort")
	} else {
		commitEpoch(w.t, a.task, w.log, number)
		a.m.commit()
	}
	if w.rng.IntN(6) == 0 {
		must(w.t, a.task.BeginCheckpoint(w.log.positions(number)))
	}
	_, err := a.task.StepCheckpoint(1 + w.rng.IntN(4000))
	must(w.t, err, a.task.Evict())
}

// TestSpillingAgainstModel is TestTaskAgainstModel under budgets that change, on two disks in turn, with a
// changelog that is compacted. In the end the changelog holds nothing but the state.
func TestSpillingAgainstModel(t *testing.T) {
	rng := newRand(t)
	epochs := uint64(testseed.Size(80, 120))
	for range testseed.Size(1, 25) {
		w := &spilling{t: t, rng: rng, budget: NewBudget(0), disks: [2]*vfstest.Mem{vfstest.NewMem(), vfstest.NewMem()},
			log: &changelog{records: map[int32][]logRecord{}, spilled: true}}
		w.start(map[modelKey]string{})
		for epoch := uint64(1); epoch < epochs; epoch++ {
			if rng.IntN(8) == 0 {
				w.budget.SetLimit([]int64{0, 0, 32 << 10, 128 << 10, 64 << 20}[rng.IntN(5)])
			}
			for _, a := range w.actors {
				w.epoch(a, epoch)
			}
			if rng.IntN(6) == 0 {
				must(t, w.store.Flush())
			}
			if rng.IntN(10) > 0 {
				continue
			}
			crashed, state := w.disks[0].CrashClone(rng), w.stop()
			w.disks = [][2]*vfstest.Mem{w.disks, {crashed, w.disks[1]}, {w.disks[1], crashed}, {vfstest.NewMem(), crashed}}[rng.IntN(4)]
			w.compact()
			w.start(state)
		}
		w.budget.SetLimit(64 << 20)
		for _, a := range w.actors {
			for a.task.Sweeping() {
				commitEpoch(t, a.task, w.log, epochs)
			}
			a.task = copyTask(t, a.task)
			a.check("copying its entries")
		}
		if state := w.stop(); len(w.log.last) != len(state) {
			t.Fatalf("the changelog holds %d keys, the state %d", len(w.log.last), len(state))
		}
		if used, _ := w.budget.MemoryBytes(); used != 0 {
			t.Fatalf("%d bytes of the budget are in use after the last release", used)
		}
	}
}

// putKeys writes n keys in each of some epochs, and evicts after each.
func putKeys(task *Task, epochs, n int) error {
	for epoch := range epochs {
		for i := range n {
			if err := task.View("a").Put(0, 0, fmt.Appendf(nil, "%d-%d", i, epoch), []byte("value")); err != nil {
				return err
			}
		}
		task.Commit()
		if err := task.Evict(); err != nil {
			return err
		}
	}
	return nil
}

func TestEvictionKeepsWhatIsUsed(t *testing.T) {
	budget := NewBudget(256 << 10)
	s := openWithin(t, vfstest.NewMem(), budget)
	defer s.Close()
	task := restoreTask(t, s, []int32{0}, &changelog{})
	v := task.View("a")
	must(t, v.Put(0, 0, []byte("hot"), []byte("1")))
	for epoch := range 100 {
		for i := range 200 {
			must(t, v.Put(0, 0, fmt.Appendf(nil, "%d-%d", i, epoch), []byte("value")))
		}
		misses := task.Stats().Misses
		if value, err := v.Get(0, 0, []byte("hot")); string(value) != "1" || task.Stats().Misses != misses {
			t.Fatalf("epoch %d: a key that every epoch reads is %q, %v, after %d misses", epoch, value, err, task.Stats().Misses-misses)
		}
		task.Commit()
		must(t, task.Evict())
		if used, limit := budget.MemoryBytes(); used > limit {
			t.Fatalf("epoch %d: %d bytes of %d are in use", epoch, used, limit)
		}
	}
	if stats := task.Stats(); stats.Keys != 20001 || stats.KeysOnDisk < 15000 || stats.Misses > 10000 { // the filter knows most new keys
		t.Errorf("%+v", stats)
	}
}

func TestLargeStoreIsNotReadAtTheStart(t *testing.T) {
	fsys, log := vfstest.NewMem(), &changelog{}
	s := openWithin(t, fsys, NewBudget(1<<20))
	task := restoreTask(t, s, []int32{0}, log)
	must(t, putKeys(task, 10, 3000), task.Checkpoint(log.positions(1)), s.Flush(), s.Close())

	s = openWithin(t, fsys, NewBudget(1<<20))
	defer s.Close()
	task = restoreTask(t, s, []int32{0}, log)
	if stats := task.Stats(); stats.Bytes > 0 || stats.KeysOnDisk < 10000 || stats.KeysOnDisk > 90000 {
		t.Errorf("30000 keys load as %+v", stats)
	}
	if value, err := task.View("a").Get(0, 0, []byte("7-7")); string(value) != "value" {
		t.Errorf("a key on disk is %q, %v", value, err)
	}
}

func TestFailedReadStopsTheEpoch(t *testing.T) {
	fsys := vfstest.NewMem()
	s := openWithin(t, fsys, NewBudget(0))
	defer s.Close()
	a := &actor{t: t, rng: newRand(t), task: restoreTask(t, s, []int32{0, 1}, &changelog{}), m: newModel()}
	var broken atomic.Bool
	fsys.Inject(func(op vfstest.Op, name string) error {
		if broken.Load() && op == vfstest.OpReadAt && strings.HasSuffix(name, ".sst") {
			return syscall.EIO
		}
		return nil
	})
	for range testseed.Size(3, 10) {
		for range 300 {
			a.act()
		}
		a.task.Commit()
		a.m.commit()
		must(t, a.task.Evict(), database(s).Flush())
		broken.Store(true)
		var err error
		for range 10000 {
			if err = a.try(); err != nil {
				break
			}
		}
		broken.Store(false)
		if !errors.Is(err, ErrDisk) || !errors.Is(err, syscall.EIO) || strings.Contains(err.Error(), "\n") {
			t.Fatalf("a failed read gives %v", err)
		}
		if err := a.task.Changes(func(int32, []byte, []byte) error { return nil }); !errors.Is(err, ErrDisk) {
			t.Fatalf("the epoch's changes give %v", err)
		}
		a.task.Abort()
		a.m.abort()
		a.check("a failed read")
	}
}

func TestFullDiskStopsEviction(t *testing.T) {
	fsys := vfstest.NewMem()
	s := openWithin(t, fsys, NewBudget(256<<10))
	defer s.Close()
	task := restoreTask(t, s, []int32{0}, &changelog{})
	fsys.Limit(fsys.Used() + 4<<10)
	if err := putKeys(task, 100, 2000); !errors.Is(err, ErrDisk) || !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("a full disk gives %v", err)
	}
	fsys.Limit(1 << 30)
	if value, err := task.View("a").Get(0, 0, []byte("7-0")); string(value) != "value" {
		t.Errorf("a committed key is %q, %v", value, err)
	}
}

// TestNeighboringFilesDoNotStall: eviction waited forever for a compaction that Pebble saw no need for.
func TestNeighboringFilesDoNotStall(t *testing.T) {
	s := openWithin(t, vfstest.NewMem(), NewBudget(0))
	defer s.Close()
	task := restoreTask(t, s, []int32{0}, &changelog{})
	for i := range byte(40) {
		must(t, task.View("a").Put(0, 0, []byte{i}, []byte{i}), task.View("a").Put(0, 0, []byte{i + 1}, []byte{i}))
		task.Commit()
		must(t, task.Evict(), s.Flush())
		if m := database(s).Metrics(); s.stalled() && m.Compact.NumInProgress == 0 {
			t.Fatalf("the store is stalled at %d sublevels, and nothing runs", m.Levels[0].Sublevels)
		}
	}
	if n := database(s).Metrics().Levels[0].Sublevels; n < 30 {
		t.Errorf("the files make only %d sublevels", n)
	}
}
