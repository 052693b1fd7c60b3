package state

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/statestore"
)

// FollowOptions configures Stores.Follow.
type FollowOptions struct {
	Log         *committed.Log
	AtLeastOnce bool
	// Want returns the partitions to keep warm, ascending, and a channel that closes when they may have changed.
	Want func() ([]int32, <-chan struct{})
	// Warm is called with the wanted partitions that are caught up, whenever that set changes.
	Warm func([]int32)
}

// follower keeps a standby running for the wanted partitions that no shard of the worker needs.
type follower struct {
	FollowOptions
	stores *Stores
	wake   wait.Signal

	mu       sync.Mutex
	caughtUp []int32 // guarded by mu; outlives a standby, so that partitions stay warm when others are added or removed
}

// Follow keeps the wanted partitions warm: it applies their committed changelog records to the state directory. It also
// wipes partitions that have long been unused. It gives up a partition when a shard's backend needs it. Follow returns
// nil when ctx ends, and an error only if the directory cannot be used.
func (s *Stores) Follow(ctx context.Context, o FollowOptions) error {
	if len(s.options.Plan.Stages) == 0 || s.options.Plan.CheckpointEvery() == 0 {
		return reportAllWarm(ctx, o)
	}
	f := &follower{FollowOptions: o, stores: s, wake: wait.NewSignal()}
	sweeps := time.NewTicker(sweepEvery)
	defer sweeps.Stop()
	var current *followLoop
	var reported []int32
	for {
		want, viewChanged := o.Want()
		free, running, holdsChanged := s.classifyPartitions(want)
		if current == nil || !slices.Equal(current.partitions, free) {
			if err := current.stop(); err != nil {
				return err
			}
			current = f.start(ctx, free)
		}
		if warm := f.warm(free, running); !slices.Equal(warm, reported) {
			reported = warm
			o.Warm(warm)
		}
		select {
		case <-viewChanged:
		case <-holdsChanged:
		case <-f.wake:
		case <-sweeps.C:
			if err := s.wipeUnused(); err != nil {
				return errors.Join(err, current.stop())
			}
		case <-current.done:
			return current.stop()
		}
	}
}

// reportAllWarm replaces Follow for a pipeline without state or checkpoints. Nothing can be prepared for such a
// pipeline, so all wanted partitions count as warm.
func reportAllWarm(ctx context.Context, o FollowOptions) error {
	var reported []int32
	for {
		want, changed := o.Want()
		if !slices.Equal(want, reported) {
			reported = want
			o.Warm(want)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// warm returns the partitions that are caught up or that a shard is running. It first forgets the partitions that are
// no longer followed.
func (f *follower) warm(free, running []int32) []int32 {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.caughtUp = slices.DeleteFunc(f.caughtUp, func(p int32) bool { return !slices.Contains(free, p) })
	return slices.Sorted(slices.Values(slices.Concat(f.caughtUp, running)))
}

func (f *follower) setCaughtUp(partitions []int32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.Equal(partitions, f.caughtUp) {
		f.caughtUp = slices.Clone(partitions)
		f.wake.Notify()
	}
}

// followLoop is the goroutine that follows one set of partitions.
type followLoop struct {
	partitions []int32
	cancel     context.CancelFunc
	done       chan struct{}
	err        error // set before done is closed
}

func (f *follower) start(ctx context.Context, partitions []int32) *followLoop {
	s := &followLoop{partitions: partitions, done: make(chan struct{})}
	ctx, s.cancel = context.WithCancel(ctx)
	go func() {
		defer close(s.done)
		if len(partitions) == 0 {
			<-ctx.Done()
			return
		}
		s.err = f.keepWarm(ctx, partitions)
	}()
	return s
}

// stop ends the goroutine, and returns its error. The receiver may be nil.
func (s *followLoop) stop() error {
	if s == nil {
		return nil
	}
	s.cancel()
	<-s.done
	return s.err
}

// keepWarm runs one standby after another, until ctx ends or the directory fails.
func (f *follower) keepWarm(ctx context.Context, partitions []int32) error {
	backoff := wait.Backoff{First: 100 * time.Millisecond, Max: 30 * time.Second}
	for n := 0; ; n++ {
		began := time.Now()
		err := f.newStandby(partitions).run(ctx)
		if err != nil || f.stores.Err() != nil {
			f.setCaughtUp(nil)
		}
		if time.Since(began) > backoff.Max {
			n = 0
		}
		switch err = f.stores.reopenIfDamaged(err); {
		case errors.Is(err, statestore.ErrDisk), errors.As(err, new(directoryError)):
			return err
		case errors.Is(err, errOutdated):
			f.stores.options.Logger.Info("the standby checks its state again", "reason", err)
		case err != nil && ctx.Err() == nil:
			f.stores.options.Logger.Warn("the standby could not follow the changelog; retrying", "error", err, "wait", backoff.Delay(n))
		}
		if wait.For(ctx, backoff.Delay(n)) != nil {
			return nil
		}
	}
}
