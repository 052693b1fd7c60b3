package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/statestore"
)

// flusher syncs small checkpoints in the background, so that tasks do not wait for the disk.
type flusher struct {
	store *statestore.Store
	want  wait.Signal // requests a flush of everything written so far
	stop  chan struct{}
	done  chan struct{} // closed at the first failure, or after stop
	err   error         // set before done is closed
}

func newFlusher(store *statestore.Store) *flusher {
	f := &flusher{store: store, want: wait.NewSignal(), stop: make(chan struct{}), done: make(chan struct{})}
	go f.run()
	return f
}

func (f *flusher) run() {
	defer close(f.done)
	for f.err == nil {
		select {
		case <-f.want:
			f.err = f.store.Flush()
		case <-f.stop:
			return
		}
	}
}

// failed returns the first flush error, if any.
func (f *flusher) failed() error {
	if !wait.Ready(f.done) {
		return nil
	}
	return f.err
}

// close stops the goroutine, waiting for a flush in progress.
func (f *flusher) close() error {
	close(f.stop)
	<-f.done
	return f.err
}

// A checkpoint is written in slices, one between every two epochs.
const (
	checkpointSlice = 4 << 20 // about 10 ms
	// maxCheckpointLag limits how many times the slice is doubled for a checkpoint that does not keep up.
	maxCheckpointLag = 6
)

// idleCheckpointEvery is the interval of checkpoints while nothing commits. Their only purpose then is to keep the
// stored checkpoint from expiring.
const idleCheckpointEvery = 10 * time.Minute

// These constants limit how long checkpointCanWait postpones the checkpoint of large state.
const (
	maxCheckpointWait = 10 * time.Minute
	// maxTailFactor gives the longest tail, as a multiple of Options.CheckpointStateBytes. By default that
	// is 128 MiB, or about a million small records, which take a second to replay.
	maxTailFactor = 32
)

// ScheduleCheckpoint decides whether the tasks begin a checkpoint after this epoch. The tasks must be paused.
//
// A lack of memory does not trigger a checkpoint, since eviction writes what it must. A checkpoint only keeps the
// changelog's tail short, so its slices grow if it is still running after an interval.
func (b *Backend) ScheduleCheckpoint() {
	b.checkpointDue.Store(false)
	every := b.Plan.CheckpointEvery()
	epoch := b.Last.Number.Load()
	if every > 0 && b.checkpointed == epoch+1 {
		every = max(every, idleCheckpointEvery)
	}
	if every == 0 || time.Since(b.lastCheckpoint) < every || time.Since(b.lastPostponed) < b.Plan.CheckpointEvery() {
		return
	}
	running := false
	for _, k := range b.states {
		running = running || slices.ContainsFunc(k.tasks, (*statestore.Task).Checkpointing)
	}
	if running {
		b.checkpointLag.Store(min(b.checkpointLag.Load()+1, maxCheckpointLag))
	} else {
		b.checkpointLag.Store(max(b.checkpointLag.Load()-1, 0))
	}
	if b.checkpointCanWait() {
		b.lastPostponed = time.Now()
		return
	}
	b.checkpointDue.Store(true)
	b.lastCheckpoint, b.checkpointed = time.Now(), epoch+1
	if running {
		b.checkpointed = 0
	}
}

// checkpointCanWait reports whether the changelog's tail is not yet worth a checkpoint. Tasks must be paused.
//
// However little has changed, a checkpoint brings the database closer to a compaction, which with random keys
// rewrites most of it. So the interval grows with the database, which keeps the bytes rewritten per second level.
// The wait ends early if the tail would delay a restart, and long before compaction removes the tail's tombstones.
func (b *Backend) checkpointCanWait() bool {
	o := b.Plan.Graph.Options
	waited := time.Since(b.lastCheckpoint)
	if o.CheckpointStateBytes <= 0 || waited >= min(maxCheckpointWait, b.Tombstones/8) {
		return false
	}
	var diskBytes, tailBytes int64
	for _, k := range b.states {
		diskBytes += k.store.DiskBytes()
		for _, t := range k.tasks {
			tailBytes += t.Stats().TailBytes
		}
	}
	// The shards divide the longest tail among them, since one worker may have to replay all their tails.
	maxTailBytes := maxTailFactor * o.CheckpointStateBytes * int64(len(b.partitions())) / int64(o.StatePartitions)
	intervals := float64(diskBytes) / float64(o.CheckpointStateBytes)
	return tailBytes < maxTailBytes && intervals > 1 && waited.Seconds() < intervals*o.Checkpoint.Seconds()
}

// Checkpoint runs on a task's goroutine between two epochs: it starts a checkpoint if one is due, writes
// a slice of the one that is running, and evicts. The slice comes first, because it yields to a busy disk.
func (b *Backend) Checkpoint(n *dsl.Node, t *statestore.Task, epoch uint64) error {
	if b.checkpointDue.Load() && !t.Checkpointing() {
		if err := t.BeginCheckpoint(b.checkpointPositions(t.Partitions(), epoch)); err != nil {
			return fmt.Errorf("operator %s: checkpoint: %w", n.Name, err)
		}
	}
	b.setCommitMeta(t)
	running := t.Checkpointing()
	done, err := t.StepCheckpoint(checkpointSlice << b.checkpointLag.Load())
	if err != nil {
		return fmt.Errorf("operator %s: checkpoint: %w", n.Name, err)
	}
	if done && running {
		b.states[n].store.flush.want.Notify()
	}
	if err := t.Evict(); err != nil {
		return fmt.Errorf("operator %s: %w", n.Name, err)
	}
	return cmp.Or(b.states[n].store.flush.failed(), b.stores().Err())
}

// CheckpointAll writes a complete checkpoint of the last committed epoch, and requests a flush. No task may be running
// or have uncommitted changes. The checkpoint gets the next epoch's number, as it does after an epoch that had nothing
// to commit.
func (b *Backend) CheckpointAll() error {
	return b.checkpointAll(func(_ *keyedState, t *statestore.Task) map[int32]statestore.Position {
		return b.checkpointPositions(t.Partitions(), b.Last.Number.Load()+1)
	})
}

// checkpointAll writes the checkpoint of each task that has positions.
func (b *Backend) checkpointAll(positions func(*keyedState, *statestore.Task) map[int32]statestore.Position) error {
	if !b.mayCheckpoint() {
		return nil
	}
	for _, k := range b.states {
		if err := k.checkpoint(func(t *statestore.Task) map[int32]statestore.Position { return positions(k, t) }); err != nil {
			return err
		}
	}
	return nil
}

// flushFailure returns the error of an earlier checkpoint, if one has failed.
func (b *Backend) flushFailure() (err error) {
	for _, k := range b.states {
		err = cmp.Or(err, k.store.flush.failed())
	}
	return err
}

// mayCheckpoint reports whether complete checkpoints may be written. They may not while a loss of changelog records has
// been accepted but not committed: a checkpoint of state that was restored without those records would seem to include
// them.
func (b *Backend) mayCheckpoint() bool {
	return b.Plan.CheckpointEvery() > 0 && b.Last.Changelog.Renewed <= b.Last.Number.Load()
}

func (k *keyedState) checkpoint(positions func(*statestore.Task) map[int32]statestore.Position) error {
	at := map[*statestore.Task]map[int32]statestore.Position{}
	for _, t := range k.tasks {
		at[t] = positions(t)
	}
	err := concurrently(k.tasks, func(t *statestore.Task) error {
		if at[t] == nil {
			return nil
		}
		return t.Checkpoint(at[t])
	})
	if err != nil {
		return fmt.Errorf("operator %s: checkpoint: %w", k.node.Name, err)
	}
	k.store.flush.want.Notify()
	return nil
}

// checkpointPositions returns the changelog offsets just after a committed epoch. A restore
// from there sees every later change.
//
// The offsets and their time come from this worker's own restore or commit. The log's current end would be wrong: a
// worker that wakes from a pause would skip what its successor has written.
func (b *Backend) checkpointPositions(partitions []int32, epoch uint64) map[int32]statestore.Position {
	positions := map[int32]statestore.Position{}
	for _, part := range partitions {
		positions[part] = statestore.Position{Offset: b.Last.Changelog.Ends[part], Epoch: epoch, Time: b.Last.Changelog.At, Meta: b.Last.LastCommit(part).Bytes()}
	}
	return positions
}

// setCommitMeta makes a task store the ID of the last commit with its next write to disk. Eviction writes rows that are
// newer than the checkpoint. If the log loses their commit, the changelog would never overwrite them, so a restore must
// be able to detect that.
func (b *Backend) setCommitMeta(t *statestore.Task) {
	for _, part := range t.Partitions() {
		t.SetMeta(part, b.Last.LastCommit(part).Bytes())
	}
}
