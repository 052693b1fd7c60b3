package state

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/statestore"
)

const (
	// standbyShare gives a standby its own memory budget, of 1/standbyShare of options.state_memory. Sharing the
	// shards' budget would evict their rows, and a larger budget would take too long to write to disk when a shard
	// needs the partitions.
	standbyShare = 16
	// roundEvery is how often a standby reads new changelog records. A take-over must still restore about that much
	// time's worth.
	roundEvery = 250 * time.Millisecond
	// A standby becomes warm when a round takes at most warmRound, and stays warm until a round takes coldRound.
	warmRound, coldRound = 2 * time.Second, 30 * time.Second
	// maxRevalidateInterval is the longest time between two calls of revalidate.
	maxRevalidateInterval = time.Minute
)

// errOutdated ends a standby whose checkpoints must be checked again, as a take-over would.
var errOutdated = errors.New("the changelog may no longer continue it")

// directoryError is a failure to open the state directory, which no retry mends.
type directoryError struct{ error }

func (e directoryError) Unwrap() error { return e.error }

// standby is a restore that never ends. It reads the changelog in rounds, each up to the last stable offset.
//
// A standby runs no operator and decodes no value. A checkpoint is only the result of the records under one stable
// name, so it does not matter which version of the pipeline has written them.
//
// Invariants, in addition to the invariants of type restore:
//
//  1. It skips no offset, so its checkpoints never seem to cover a loss that they do not.
//  2. A checkpoint bears the number after an epoch that it was checked against. So any later renewal of the
//     changelog discards it.
//  3. It writes no checkpoint once it may have missed a tombstone.
//  4. It reads the last commit after it has chosen a round's ends, so the commit ID on disk covers all stored rows.
type standby struct {
	*Backend
	follower *follower
	epochs   *committed.Follower
	restore  *restore

	reached   time.Time // when the last complete round began
	validated time.Time
}

func (f *follower) newStandby(partitions []int32) *standby {
	o := f.stores.options
	return &standby{follower: f, epochs: f.Log.NewFollower(), Backend: &Backend{
		Options: Options{
			Stores: f.stores, Parallelism: 1, AtLeastOnce: f.AtLeastOnce, Plan: o.Plan, Log: f.Log.Preview(), Last: committed.NewEpoch(o.Plan), Logger: o.Logger,
		},
		Partitions: partitions, ownBudget: statestore.NewBudget(min(f.stores.limit(), o.Plan.Graph.Options.StateMemory) / standbyShare),
	}}
}

// run follows the changelog until it fails. It returns nil if ctx ends, or another holder needs the partitions.
func (s *standby) run(ctx context.Context) error {
	ctx, s.yield = context.WithCancel(ctx)
	defer s.yield()
	defer s.Release()
	if err := s.open(ctx); canceled(ctx, err) {
		return nil
	} else if err != nil {
		return err
	}
	err := s.follow(ctx)
	if !canceled(ctx, err) {
		return err
	}
	if s.checkFresh() != nil {
		return nil
	}
	return s.checkpoint()
}

// canceled reports whether err only says that ctx has ended.
func canceled(ctx context.Context, err error) bool {
	return ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, context.Cause(ctx)))
}

// open acquires the partitions, and wipes the checkpoints that the changelog does not continue.
func (s *standby) open(ctx context.Context) (err error) {
	if s.Cluster, err = s.Log.ClusterID(ctx); err != nil {
		return err
	}
	if s.ChangelogID, err = s.Log.ChangelogID(ctx); err != nil {
		return err
	}
	if s.Tombstones, err = s.Log.ReadRetention(ctx); err != nil {
		return err
	}
	if err := s.readEpoch(ctx); err != nil {
		return err
	}
	if err := s.acquire(ctx); err != nil {
		return directoryError{err}
	}
	// The last holder may have committed until now.
	if err := s.findEnds(ctx); err != nil {
		return err
	}
	if err := s.checkEpoch(ctx); err != nil {
		return err
	}
	if s.restore, err = s.newRestore(); err != nil {
		return err
	}
	if err := s.restore.findTails(ctx); err != nil {
		return err
	}
	for at := range s.restore.positions {
		if at.Fresh(time.Now(), s.Tombstones) != nil {
			at.Time = s.Last.Changelog.At // the expired checkpoint was kept because no record follows it
		}
	}
	s.validated = time.Now()
	return nil
}

// readEpoch reads the last epoch's record, which has the stable names and the commits that checkpoints are checked
// against.
func (s *standby) readEpoch(ctx context.Context) error {
	if err := s.epochs.Load(ctx, s.Last, s.ChangelogID); err != nil {
		return err
	}
	return s.AdoptEpoch(false)
}

// checkEpoch calls readEpoch for a standby that holds its partitions. It returns errOutdated if the new record
// invalidates the state that the standby has built.
func (s *standby) checkEpoch(ctx context.Context) error {
	number, renewed := s.Last.Number.Load(), s.Last.Changelog.Renewed
	var had []committed.Commit
	for _, p := range s.Partitions {
		had = append(had, s.Last.LastCommit(p))
	}
	err := s.readEpoch(ctx)
	if s.Last.Changelog.Renewed != renewed || s.Last.Number.Load() < number || !s.sameNames(s.states) {
		return fmt.Errorf("%w: the pipeline's state has been replaced or renamed", errOutdated)
	}
	if h := s.Last.History(); slices.ContainsFunc(had, func(c committed.Commit) bool { return !h.Has(c) }) {
		return fmt.Errorf("%w: the log no longer has commits that were read", errOutdated)
	}
	return err
}

func (s *standby) follow(ctx context.Context) error {
	for warm := false; ; {
		began := time.Now()
		if err := s.round(ctx); err != nil {
			return err
		}
		s.reached = began
		took := time.Since(began)
		caughtUp := !warm && took <= warmRound
		if caughtUp {
			s.lastCheckpoint = time.Time{} // checkpoint now, or a crash would repeat the catching up
		}
		if caughtUp || s.revalidationDue() {
			if err := s.revalidate(ctx); err != nil {
				return err
			}
		}
		if warm = took <= warmRound || warm && took < coldRound; warm {
			s.follower.setCaughtUp(s.Partitions)
		} else {
			s.follower.setCaughtUp(nil)
		}
		if err := wait.For(ctx, roundEvery-took); err != nil {
			return err
		}
	}
}

// round applies the records up to the last stable offsets.
func (s *standby) round(ctx context.Context) error {
	r := s.restore
	ends, err := s.Log.ChangelogOffsets(ctx, client.LastStable)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(s.Partitions, func(p int32) bool { return ends[p] < r.next[p] }) {
		return fmt.Errorf("%w: it ends before records that were read", errOutdated)
	}
	if !slices.ContainsFunc(s.Partitions, func(p int32) bool { return ends[p] > r.next[p] }) {
		return nil
	}
	if err := s.checkEpoch(ctx); err != nil {
		return err
	}
	r.setCommitMeta()
	err = s.Log.ReadRange(ctx, s.Plan.ChangelogTopic(), slices.Clone(r.next), ends, func(partition int32, offset int64, key, value []byte) error {
		r.next[partition] = offset + 1
		if err := r.add(partition, offset, key, value); err != nil || r.unapplied > 0 {
			return err
		}
		if s.revalidationDue() {
			return s.revalidate(ctx)
		}
		return ctx.Err()
	})
	if err != nil {
		return err
	}
	for _, p := range s.Partitions {
		r.next[p] = max(r.next[p], ends[p]) // past markers and aborted records
	}
	return r.apply()
}

func (s *standby) revalidationDue() bool {
	return time.Since(s.validated) >= min(s.Plan.Graph.Options.Checkpoint, s.Tombstones/4, maxRevalidateInterval)
}

// revalidate checks that the state is still valid, and writes a checkpoint unless that can wait.
func (s *standby) revalidate(ctx context.Context) (err error) {
	if s.Tombstones, err = s.Log.ReadRetention(ctx); err != nil {
		return err
	}
	if err := s.checkEpoch(ctx); err != nil {
		return err
	}
	if err := s.checkFresh(); err != nil {
		return err
	}
	for at := range s.restore.positions {
		if s.reached.After(at.Time) {
			at.Time = s.reached
		}
	}
	if !s.checkpointCanWait() {
		err = s.checkpoint()
		s.lastCheckpoint = time.Now()
	}
	s.validated = time.Now()
	return cmp.Or(err, s.flushFailure())
}

// checkFresh fails if compaction may have removed a tombstone before the standby has read it.
func (s *standby) checkFresh() error {
	for at := range s.restore.positions {
		if err := at.Fresh(time.Now(), s.Tombstones); err != nil {
			return fmt.Errorf("%w: %w", errOutdated, err)
		}
	}
	return nil
}

func (s *standby) checkpoint() error {
	s.Last.Changelog.Ends = slices.Clone(s.restore.next)
	if err := s.restore.checkpoint(); err != nil {
		return err
	}
	return s.flushFailure()
}
