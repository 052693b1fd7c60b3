package shard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/internal/wait"
)

// A layout changes only at a cut: a point at which no row is between shards, so that the log holds what one process
// could have committed. A rescale, a new partition and a new version then all begin with an ordinary take-over:
//
//  1. The shards drain, and stop at the same epoch. A shard that runs alone is at a cut after any epoch.
//  2. Shard 0 gathers their records in the splits topic. A pipeline that is stopped stays here.
//  3. Shard 0 takes over alone, does what a changed pipeline needs, and commits the next layout.

// ErrCut ends an execution at a cut. The caller must call AfterCut.
var ErrCut = errors.New("the pipeline is rebalancing")

// Group is what a shard knows of the pipeline's workers. It is safe for concurrent use.
type Group interface {
	// Wanted returns the shards and the version that the next layout should have.
	Wanted() (shards int, version string)
	// Alone reports whether the group has no other worker.
	Alone() bool
	// Has reports whether a worker of a version is in the group.
	Has(version string) bool
	// Leaving is closed once this worker waits for a cut in order to stop.
	Leaving() <-chan struct{}
	// Layout returns the latest layout that this worker has seen.
	Layout() *layout.Layout
}

// cutState is what a shard remembers about the next cut.
type cutState struct {
	needed        bool      // the layout lacks a split, a loss must be recorded, or lookups must load their tables again
	suspended     bool      // see Shard.Suspend
	parked        bool      // the state has been parked, and not loaded since
	delivering    time.Time // when deliveries began to delay the cut
	refused       time.Time // when the log last refused what a layout of several shards needs
	refusal       string    // the text of that refusal, so that it is logged only once
	allowedShards int       // how many shards have transactional IDs that the ACLs are known to allow

	readsNothing bool // the shard reads no source until the cut; see Shard.DrainAfter and Shard.ownSplits
}

func (s *Shard) leaving() bool { return wait.Ready(s.group.Leaving()) }

// cutDue reports whether a shard of a distributed layout should begin to drain.
func (s *Shard) cutDue() bool {
	of := s.Last.Layout
	shards, version := s.group.Wanted()
	return s.cuts.needed || s.redriver.requested() || s.leaving() || of.Version != s.Version || s.Index == 0 && (shards != of.Shards || version != of.Version)
}

// handOverGrace is how long a cut waits for deliveries that another worker of this version can make too.
const handOverGrace = 500 * time.Millisecond

// deliversFirst reports whether the cut must wait for deliveries to remote sinks. The next version may be unable to
// deliver the waiting rows, and after a stop no worker may be left to deliver them.
func (s *Shard) deliversFirst() bool {
	_, version := s.group.Wanted()
	grace := s.Deliveries.Grace
	switch {
	case version != s.Last.Layout.Version:
	case !s.leaving():
		return false
	case !s.group.Alone():
		grace = min(grace, handOverGrace)
	}
	s.Outboxes.Hurry = true
	if s.cuts.delivering.IsZero() {
		s.cuts.delivering = time.Now()
	}
	return s.open.awaitsWhole || (s.Outboxes.Waiting() || s.Outboxes.Written()) && time.Since(s.cuts.delivering) < grace
}

// AfterCut discards the epoch that was open at a cut, and in shard 0 gathers the shards' records. It returns the latest
// layout that the shard knows. The shard must then take over again, which also recovers from any failed request here.
func (s *Shard) AfterCut(ctx context.Context) (*layout.Layout, error) {
	ended := s.Last.Layout
	s.disown()
	s.Outboxes.Hurry = false
	s.cuts.needed = false
	s.cuts.readsNothing = false
	s.cuts.delivering = time.Time{}
	s.State.Abort()
	s.cuts.parked = true
	if err := errors.Join(s.endLeadership(), s.State.Park()); err != nil {
		return ended, err
	}
	if s.Index != 0 || !ended.Distributed() {
		s.abandonTransaction(ctx)
		return ended, nil
	}
	gathering, cancel := s.UntilStopped(ctx)
	defer cancel()
	if err := s.txn.Log.Abort(gathering); err != nil {
		return ended, err
	}
	now, read, offsets, err := s.Log.Gather(gathering, s.txn.Log, ended, s.Commits.Attempt)
	if err == nil && offsets != nil {
		err = s.txn.Log.Commit(gathering, s.groupMeta(), offsets)
	}
	if err != nil {
		return ended, fmt.Errorf("gather the shards: %w", err)
	}
	for shard, at := range read {
		s.trim(ctx, shard, at)
	}
	return now, nil
}
