package shard

import (
	"context"
	"errors"

	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/membership"
)

// role is a shard's right to commit; see takeover_fencing.go.
//
// A worker's shard gets a group with Join, and a lease with Fence. Restore then makes it the owner, until a cut or
// a failure disowns it, and it must take over again. A trial or a backfill has a private log, and owns that from the start.
type role struct {
	group      Group                  // nil outside a worker
	assignment *membership.Assignment // likewise, and before the first take-over
	lease      *membership.Lease
	ownID      string // the transactional ID that was initialized last
	owned      bool
	failures   int // since the last commit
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
	// Redrives returns a number that changes when dead letters wait to be reprocessed, and is 0 before.
	Redrives func() int64
	// AfterCommit, if set, is called once Shard.Last is the epoch that has committed.
	AfterCommit func(context.Context)
}

// Join makes the shard part of a worker that enters the group. Shard 0 joins again after each hold.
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
	if s.Distributed() && s.txn.Log != nil { // it has left in the middle of an epoch, which would block readers
		s.abandonTransaction(ctx)
	}
	s.assignment = nil
	s.disown()
	s.endFlush.ended = 0 // after a hold it flushes again, which also delivers the rows that still wait
	return errors.Join(s.endLeadership(), s.txn.Close())
}
