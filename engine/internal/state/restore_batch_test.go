package state

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/statestore"
)

// haltedRestore is a context that ends once a restore has read some of its records.
type haltedRestore struct {
	context.Context
	halt  func()
	shard *testShard
	after int64
}

func (h haltedRestore) Err() error {
	if h.shard.Progress.Restored.Load() > h.after {
		h.halt()
	}
	return h.Context.Err()
}

// A restore is canceled again and again, and its worker may lose power. It continues with any number of tasks.
func TestInterruptedRestoreContinues(t *testing.T) {
	for seed := range testseed.Explore(testseed.Size(2, 20)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			r, rng := newRig(t), rand.New(rand.NewPCG(seed, 0))
			r.worker(nil).shard().load().run(10)
			r.plan.Graph.Options.StateMemory = []int64{32 << 10, 128 << 10}[rng.IntN(2)]
			r.plan.Graph.Options.Checkpoint = time.Nanosecond
			w := r.worker(nil)
			for range 3 {
				s := w.shard()
				s.Parallelism = 1 + rng.IntN(4)
				ctx, cancel := context.WithCancel(t.Context())
				err := s.tryLoad(haltedRestore{ctx, cancel, s, 1 + rng.Int64N(100)})
				cancel()
				if !errors.Is(err, context.Canceled) {
					t.Fatalf("the restore ends with %v", err)
				}
				if slices.Max(s.loadedAt()) <= 0 {
					t.Fatal("the restore has written no checkpoint")
				}
				if rng.IntN(2) == 0 {
					w = r.worker(w.disk.CrashClone(rng))
				}
				r.must(s.Close())
			}
			w.shard().load()
		})
	}
}

// restoreMany restores 4 MB of rows, which it adds to the model, and returns the most memory that was in use.
func (s *testShard) restoreMany() (mostBytes int64, err error) {
	r, value := s.r, strings.Repeat("v", 200)
	r.plan.Graph.Options.StateMemory = 64 << 20
	tasks := r.worker(nil).shard().load().tasks()
	for i := range 20_000 {
		e := entry{int32(i % 4), 0, fmt.Sprint(i)}
		r.model[e] = value
		r.must(tasks[e.partition/2].View("op").Put(e.partition, e.ns, []byte(e.key), []byte(value)))
	}
	err = s.LoadCheckpoints(func(restore committed.RecordFunc) error {
		measured := func(partition int32, key, value []byte) error {
			used, _ := s.Memory()
			mostBytes = max(mostBytes, used)
			return restore(partition, key, value)
		}
		if err := tasks[0].Changes(measured); err != nil {
			return err
		}
		return tasks[1].Changes(measured)
	})
	return mostBytes, err
}

func TestRestoreStaysWithinTheBudget(t *testing.T) {
	const limit = 1 << 20
	r := newRig(t)
	r.plan.Graph.Options.StateMemory = limit
	s := r.worker(nil).shard()
	most, err := s.restoreMany()
	r.must(err)
	s.check()
	if most > limit || most < limit/2 {
		t.Errorf("the restore took up to %d bytes of %d", most, limit)
	}
}

func TestRestoreReportsAFullDisk(t *testing.T) {
	r := newRig(t)
	r.plan.Graph.Options.StateMemory = 1 << 20
	w := r.worker(nil)
	s := w.shard()
	w.disk.Limit(w.disk.Used())
	defer w.disk.Limit(0)
	if _, err := s.restoreMany(); !errors.Is(err, statestore.ErrDisk) || strings.Contains(err.Error(), "\n") {
		t.Errorf("the restore ends with %v", err)
	}
}

func TestRestoreReportsABadRecordOfOneTask(t *testing.T) {
	r := newRig(t)
	r.worker(nil).shard().load().run(1)
	p := r.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	// It has the form of a stand-in for a long key of operator op, but is too short.
	key := slices.Concat([]byte{1, 2, 'o', 'p', statestore.OperatorSpaces + 4}, make([]byte, 8), []byte("short"))
	r.must(p.Append(r.plan.ChangelogTopic(), 3, 1, key, nil))
	r.must(p.Flush(t.Context()))
	if err := r.worker(nil).shard().tryLoad(t.Context()); err == nil || !strings.Contains(err.Error(), "restore state partition 3 of operator op") {
		t.Errorf("the restore ends with %v", err)
	}
}
