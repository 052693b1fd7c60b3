package state

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

// Steady input on large state made the worker rewrite its whole database every minute, because
// it wrote a checkpoint every 10 s however little had changed.
func TestCheckpointWaitsForItsTail(t *testing.T) {
	const day = 24 * time.Hour
	for _, test := range []struct {
		name       string
		size       float64 // of the database, in Options.CheckpointStateBytes; 0 if the file sets the interval
		waited     time.Duration
		tombstones time.Duration
		epochs     int
		want       bool
	}{
		{"small state", 0.9, 10 * time.Second, day, 1, true},
		{"an interval that the file sets", 0, 10 * time.Second, day, 1, true},
		{"larger state, early", 8, 20 * time.Second, day, 1, false},
		{"larger state, after as many intervals", 8, 90 * time.Second, day, 1, true},
		{"a long tail", 8, 20 * time.Second, day, 30, true},
		{"a short retention of tombstones", 8, 20 * time.Second, 2 * time.Minute, 1, true},
		{"large state, early", 100, 5 * time.Minute, day, 0, false},
		{"large state, after the longest wait", 100, 10 * time.Minute, day, 0, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := newRig(t)
			w := r.worker(nil)
			s := w.shard().load().run(3)
			r.must(s.CheckpointAll())
			store := s.states[r.plan.Stages[0].Head].store
			r.must(store.Flush())
			r.plan.Graph.Options.CheckpointStateBytes = 0
			if test.size > 0 {
				r.plan.Graph.Options.CheckpointStateBytes = int64(float64(store.DiskBytes()) / test.size)
			}
			s.run(test.epochs)
			s.Tombstones, s.lastCheckpoint = test.tombstones, time.Now().Add(-test.waited)
			s.ScheduleCheckpoint()
			if due := s.checkpointDue.Load(); due != test.want {
				t.Errorf("a checkpoint is due: %v", due)
			}
			r.must(s.Close())
			if tail := w.shard().load().tasks()[0].Stats().TailBytes; (tail > 0) != (test.epochs > 0) {
				t.Errorf("a restart counts a tail of %d bytes after %d epochs", tail, test.epochs)
			}
		})
	}
}

func TestStandbysCheckpointWaitsForItsTail(t *testing.T) {
	r := newRig(t)
	active := r.worker(nil).shard().load().run(3)
	f := &follower{FollowOptions: FollowOptions{Log: r.log}, stores: r.worker(nil).Stores}
	s := f.newStandby(all)
	defer s.Release()
	r.must(s.open(t.Context()))
	k := s.states[r.plan.Stages[0].Head]
	checkpointed := func() bool {
		r.must(s.round(t.Context()))
		r.must(s.revalidate(t.Context()))
		at, _ := k.tasks[0].Position(0)
		return at.Offset == s.restore.next[0]
	}
	got := []bool{checkpointed()}
	r.must(k.store.Flush())
	r.plan.Graph.Options.Checkpoint, r.plan.Graph.Options.CheckpointStateBytes = time.Hour, k.store.DiskBytes()/8
	for _, epochs := range []int{1, 30, 1} {
		active.run(epochs)
		got = append(got, checkpointed())
	}
	if want := []bool{true, false, true, false}; !slices.Equal(got, want) {
		t.Errorf("the reviews have written checkpoints: %v, want %v", got, want)
	}
}

// The log is restored from a backup that ends in the middle of a worker's tail. The worker's checkpoint is of
// use, unless it has since evicted rows of epochs that the backup lacks.
func TestBackupThatEndsInALongTail(t *testing.T) {
	for memory, kept := range map[int64]bool{64 << 20: true, 0: false} {
		t.Run(fmt.Sprint("state_memory=", memory), func(t *testing.T) {
			live, backup := newRig(t), openRig(t)
			backup.worker(nil).shard().load().run(2).run(3) // the same epochs
			live.plan.Graph.Options.StateMemory = memory
			w := live.worker(nil)
			before := w.shard().load().run(2)
			live.must(before.CheckpointAll())
			checkpoint := before.loadedAt()
			live.must(errors.Join(before.run(3).run(3).Close(), w.Close()))

			stores := backup.worker(w.disk).Stores
			after := backup.worker(nil).shard()
			after.Stores, after.Cluster = stores, before.Cluster
			after.ChangelogID = before.ChangelogID
			if at := after.load().loadedAt(); slices.Equal(at, checkpoint) != kept {
				t.Errorf("the restore began at %v, and the checkpoint was at %v", at, checkpoint)
			}
		})
	}
}
