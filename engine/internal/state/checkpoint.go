package state

import (
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/statestore"
)

// flusher syncs checkpoints in the background, so that tasks never wait for the disk.
type flusher struct {
	store *statestore.Store
	want  wait.Signal // a flush of everything written so far
	stop  chan struct{}
	done  sync.WaitGroup

	mu  sync.Mutex
	err error // guarded by mu; the first failure
}

func newFlusher(store *statestore.Store) *flusher {
	f := &flusher{store: store, want: wait.NewSignal(), stop: make(chan struct{})}
	f.done.Go(f.run)
	return f
}

func (f *flusher) run() {
	for {
		select {
		case <-f.want:
			if err := f.store.Flush(); err != nil {
				f.mu.Lock()
				f.err = err
				f.mu.Unlock()
				return
			}
		case <-f.stop:
			return
		}
	}
}

// failed returns the first flush error, if any.
func (f *flusher) failed() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

// close stops the goroutine, waiting for a flush in progress.
func (f *flusher) close() error {
	close(f.stop)
	f.done.Wait()
	return f.failed()
}

// ScheduleCheckpoint decides whether the tasks begin a checkpoint after this epoch.
func (b *Backend) ScheduleCheckpoint() { b.checkpointDue.Store(b.wantsCheckpoint()) }

// wantsCheckpoint reports whether a checkpoint should start after this epoch.
func (b *Backend) wantsCheckpoint() bool {
	if len(b.states) == 0 || b.Plan.Graph.Options.Checkpoint == 0 {
		return false
	}
	due := time.Since(b.lastCheckpoint) >= b.Plan.Graph.Options.Checkpoint
	for _, k := range b.states {
		for _, t := range k.tasks {
			due = due || t.OverBudget()
		}
	}
	if due {
		b.lastCheckpoint = time.Now()
	}
	return due
}

// checkpointSlice is the number of checkpoint bytes written between two epochs: about 10 ms.
const checkpointSlice = 4 << 20

// Checkpoint runs on a task's goroutine between two epochs: it starts a
// checkpoint if one is due, and writes a slice of the one that is running.
func (b *Backend) Checkpoint(n *dsl.Node, t *statestore.Task, epoch uint64) error {
	if b.checkpointDue.Load() && !t.Checkpointing() {
		if err := t.BeginCheckpoint(b.checkpointPositions(t, epoch)); err != nil {
			return fmt.Errorf("operator %s: checkpoint: %w", n.Name, err)
		}
	}
	if err := t.Evict(); err != nil {
		return fmt.Errorf("operator %s: %w", n.Name, err)
	}
	size, running := checkpointSlice, t.Checkpointing()
	if t.OverBudget() {
		size = 1 << 62 // what is over budget must be on disk before it can be evicted
	}
	done, err := t.StepCheckpoint(size)
	if err != nil {
		return fmt.Errorf("operator %s: checkpoint: %w", n.Name, err)
	}
	if done && running {
		b.states[n].flush.want.Notify()
	}
	return b.states[n].flush.failed()
}

// checkpointPositions returns the changelog offsets just after a committed epoch. A replay
// from there sees every later change.
//
// They and their time are those of this worker's own restore or commit. The log's end would not
// do: a worker that wakes from a pause would skip what its successor has written.
func (b *Backend) checkpointPositions(t *statestore.Task, epoch uint64) map[int32]statestore.Position {
	positions := map[int32]statestore.Position{}
	for _, part := range t.Partitions() {
		positions[part] = statestore.Position{Offset: b.Last.Changelog.Ends[part], Epoch: epoch, Time: b.Last.Changelog.At}
	}
	return positions
}
