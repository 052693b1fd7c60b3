package state

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/statestore"
)

func TestShardsDivideTheStores(t *testing.T) {
	r := newRig(t)
	w := r.worker(nil)
	a, b := w.shard(0, 1, 3).load().run(2), w.shard(2).load().run(2)
	if _, _, owner := a.Of(r.plan.Stages[0].Head); !slices.Equal(owner, []int32{0, 0, -1, 1}) {
		t.Errorf("the tasks of the partitions are %v", owner)
	}
	if err := a.tasks()[0].View("op").Charge(1 << 40); err != nil {
		t.Errorf("a shard's input must be able to overdraw the budget: %v", err)
	}
	if used, _ := b.Memory(); used < 1<<40 {
		t.Errorf("the other shard sees %d bytes in use", used)
	}
	a.Abort()

	b.write(rand.New(rand.NewPCG(1, 1)))
	a.load() // does not wait for b's transaction
	b.commit()

	whole := w.shard()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := whole.tryLoad(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("loading partitions that others run: %v", err)
	}
	loaded := make(chan error)
	go func() { loaded <- whole.tryLoad(t.Context()) }()
	r.must(errors.Join(a.Close(), b.Park(), <-loaded))
	whole.check()
	if err := whole.tasks()[0].View("op").Charge(1 << 40); !errors.Is(err, statestore.ErrMemory) {
		t.Errorf("a single shard overdraws the budget: %v", err)
	}
}

func TestStoresAreReopenedOnceAllHaveLetGo(t *testing.T) {
	r := newRig(t)
	w := r.worker(nil)
	a, b := w.shard(0).load().run(1), w.shard(1).load().run(1)
	r.must(w.shard(2).load().run(1).Park())
	f, damaged := w.follow(3).awaitWarm(3), w.open["op"]
	r.must(a.SetDamagedAside(statestore.ErrDamaged))
	loaded := make(chan error)
	go func() { loaded <- a.tryLoad(t.Context()) }()
	err := b.Checkpoint(r.plan.Stages[0].Head, b.tasks()[0], 1)
	if !errors.Is(err, statestore.ErrDamaged) {
		t.Fatalf("the other shard goes on: %v", err)
	}
	r.must(errors.Join(b.SetDamagedAside(err), <-loaded))
	a.check()
	b.load()
	r.must(f.awaitWarm(3).stop())
	if w.open["op"] == damaged {
		t.Error("the store was not reopened")
	}
}

func TestTemporaryDirectoriesOutliveOtherShardsTakeOvers(t *testing.T) {
	r := newRig(t)
	w := r.worker(nil)
	a, b := w.shard(0), w.shard(1)
	dir := a.TemporaryDir()
	r.must(errors.Join(w.disk.MkdirAll(dir), b.RemoveTemporary()))
	_, err := w.disk.Stat(dir)
	r.must(errors.Join(err, a.RemoveTemporary()))
	if _, err := w.disk.Stat(dir); err == nil {
		t.Error("the directory is left")
	}
}

func TestUnusedPartitionsAreWiped(t *testing.T) {
	r := newRig(t)
	w := r.worker(nil)
	s := w.shard().load().run(2)
	r.must(errors.Join(s.CheckpointAll(), s.Close()))
	ends := r.ends()
	for range 2 * sweepsToWipe {
		r.must(w.wipeUnused()) // a worker that holds nothing keeps everything
	}
	running := w.shard(0).load()
	r.must(w.wipeUnused())
	r.must(w.shard(1).load().Close())
	r.must(errors.Join(w.wipeUnused(), running.Close()))
	if got, want := s.load().loadedAt(), []int64{ends[0], ends[1], -1, -1}; !slices.Equal(got, want) {
		t.Errorf("the checkpoints are at %v, want %v", got, want)
	}
}
