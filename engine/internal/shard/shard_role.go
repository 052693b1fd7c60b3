package shard

import (
	"context"
	"errors"

	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/membership"
)

// role is a shard's right to commit; see takeover_fencing.go.
//
// A worker's shard gets a group from Join, and a lease from Fence. Restore then makes it the owner. A cut or a failure
// disowns the shard, which must then take over again. A trial or a backfill has a private log, and is the owner from
// the start.
type role struct {
	group      Group                  // nil outside a worker
	assignment *membership.Assignment // nil outside a worker, and before the first take-over
	lease      *membership.Lease
	owned      bool
	failures   int // failures since the last commit, for the backoff
}

// Owned reports whether the last epoch is loaded, and no other worker has committed since.
func (r *role) Owned() bool { return r.owned }

func (r *role) becomeOwner() { r.owned = true }

func (r *role) disown() { r.owned = false }

// Orders is what a shard's worker asks of it.
type Orders struct {
	// Stop is closed to ask for the last epoch.
	Stop <-chan struct{}
	// Paused reports whether the pipeline is paused, and returns a channel that is closed when that may have changed.
	Paused func() (bool, <-chan struct{})
	// Redrives returns a number that changes with each request to reprocess dead letters. It is 0 before the first
	// request.
	Redrives func() int64
	// AfterCommit, if set, is called once Shard.Last is the epoch that has committed.
	AfterCommit func(context.Context)
}

// Join makes the shard part of a worker that is entering the group. Shard 0 joins again after each engine.Hold.
func (s *Shard) Join(group Group, o Orders) {
	s.group = group
	s.stop = o.Stop
	s.paused = o.Paused
	s.redriver.latest = o.Redrives
	s.observer.afterCommit = o.AfterCommit
}

// becomePrivate makes the shard the owner of a log that nobody else uses.
func (s *Shard) becomePrivate(log commit.Writer, lease *membership.Lease) {
	s.txn.Log, s.lease = log, lease
	s.becomeOwner()
}

// Resign discards what is not committed, and forgets the group. Another run must take over again.
func (s *Shard) Resign(ctx context.Context) error {
	if s.Distributed() && s.txn.Log != nil { // the open transaction would block read_committed consumers
		s.abandonTransaction(ctx)
	}
	s.assignment = nil
	s.disown()
	s.endFlush.ended = 0 // after a hold the shard flushes again, which also delivers the rows that still wait
	return errors.Join(s.endLeadership(), s.txn.Close())
}
