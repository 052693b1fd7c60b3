// Package commit commits an epoch as one transaction of the log, and resolves the outcome of a commit that has failed.
// Committer drives the commit, Transaction limits what the tasks write, and a Participant holds a part of the epoch
// outside the log. Package shard decides when an epoch ends, and which worker may commit it.
package commit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/spans"
	"github.com/millrace/millrace/internal/kafka/client"
)

// Kind is what has written an epoch's records. It decides what Resolve must do after a failure.
type Kind uint8

const (
	// Tasks is an epoch that ends with a barrier. The tasks make its state changes final when Announce is called.
	Tasks Kind = iota
	// SinksOnly is an epoch that refreshes sinks or records the deliveries of outboxes. It can lie between the commit of
	// an epoch of Tasks and the call of Announce for that epoch.
	SinksOnly
	// StateOnly is an epoch of changelog records or positions. After its failure the state is loaded again, so
	// there is nothing to resolve.
	StateOnly
)

// Epoch is one epoch on its way through a commit.
type Epoch struct {
	Kind     Kind
	Acks     *dataflow.Acks // what the tasks have reported; nil if there are none
	Flushing bool           // an end-of-input flush continues in the next epoch

	// The committer sets the other fields.
	Outcome            *committed.Outcome
	Tentative          bool
	began, commitBegan time.Time
}

// State is the operators' state. Its uncommitted changes are kept or undone according to an epoch's outcome.
type State interface {
	// Finalize ends an epoch that has committed. Unless keep is set, it undoes the operators' changes.
	Finalize(keep bool)
	Abort()
}

// Env holds the dependencies of a Committer.
type Env struct {
	Txn         *Transaction
	Last        *committed.Epoch
	State       State
	Group       func() client.GroupMeta // identifies the worker in an offset commit
	AtLeastOnce bool
	Progress    *monitor.Progress
	Spans       *spans.Recorder // nil records none
}

// Committer commits a shard's epochs.
//
// Ending the transaction is not enough: sinks, outboxes and state each hold a part of the epoch outside the log,
// and the log's answer can get lost. So a commit has two phases. All participants record their part in the
// transaction, and they act on the outcome only once that is known.
//
// Invariants:
//
//  1. All that an epoch refers to is durable before its transaction ends.
//  2. Last advances before any participant hears of the commit.
//  3. An in-doubt epoch is neither applied nor rolled back until Resolve has asked the log.
//  4. The state changes of a committed epoch are never rolled back, even if a sink then fails.
//
// Its methods belong to one goroutine, which calls Commit and Resolve only while no task writes.
type Committer struct {
	Env
	// Attempt identifies the latest take-over in commit IDs.
	Attempt uint64
	// Tentative is set while epochs commit no operator's state: in an end-of-input flush, or a refresh.
	Tentative bool

	participants []Participant
	began        time.Time // when the open epoch began
	inDoubt      *Epoch    // an epoch whose commit has an unknown outcome, or nil
	unannounced  bool      // an epoch has committed, but its state changes are not final yet
	times        commitTimes
}

// New returns a committer that calls the participants in the given order.
func New(env Env, participants ...Participant) *Committer {
	return &Committer{Env: env, participants: participants}
}

// Begin starts the open epoch's clock. Commit calls Begin itself after an epoch that is not of the kind Tasks.
func (c *Committer) Begin() { c.began = time.Now() }

// Began returns when the open epoch began.
func (c *Committer) Began() time.Time { return c.began }

// TimedOut reports whether the open epoch has lasted as long as a transaction may.
func (c *Committer) TimedOut() bool { return time.Since(c.began) >= c.Txn.Timeout() }

// ShortestEpoch returns how long an epoch should last at least, given epoch_min.
func (c *Committer) ShortestEpoch(epochMin time.Duration) time.Duration {
	return c.times.shortestEpoch(epochMin)
}

// Due reports whether a participant waits for a commit.
func (c *Committer) Due() bool { return slices.ContainsFunc(c.participants, Participant.Due) }

// HasChanges reports whether the open epoch changed anything but watermarks, or the last epoch must be recorded again.
func (c *Committer) HasChanges(acks *dataflow.Acks) bool {
	if len(c.Last.Operators.Unfinished)+len(acks.Unfinished)+len(acks.Entered) > 0 || c.Due() || acks.ReleasesReaders {
		return true
	}
	renews := c.Last.NeedsCommit() && (len(acks.Splits) > 0 || !c.Last.Layout.Distributed()) // a shard without splits has no offsets to renew
	return acks.Changed || c.Txn.Written() > 0 || renews || slices.ContainsFunc(acks.Splits, func(r dataflow.SplitReport) bool {
		at := c.Last.Positions.At(r.Node, r.Split.ID)
		return r.Rows > 0 || len(r.Marks) > 0 || !bytes.Equal(at.Position, r.Position) || at.Superseded != r.Superseded
	})
}

// Commit commits the open epoch. After an error the caller must call Resolve, or take the shard over again.
func (c *Committer) Commit(ctx context.Context, e Epoch) error {
	e.Acks = cmp.Or(e.Acks, &dataflow.Acks{})
	e.Outcome = c.Last.Next(c.Txn.Log, c.Attempt)
	e.Tentative = c.Tentative
	e.began = c.began
	e.commitBegan = time.Now()
	if err := c.record(ctx, &e); err != nil {
		return err
	}
	if err := c.endTransaction(ctx, e.Outcome); err != nil {
		if e.Kind != StateOnly && errors.As(err, new(inDoubtError)) {
			c.inDoubt = &e
		}
		return fmt.Errorf("commit epoch %d: %w", e.Outcome.Epoch, err)
	}
	c.Txn.limits.committed(epochCost{
		read: e.Acks.Input(), written: c.Txn.Written(), began: e.began, commitBegan: e.commitBegan,
		throttledUntil: c.Txn.throttledUntil(), distributed: c.Last.Layout.Distributed(),
	})
	if err := c.apply(ctx, &e); err != nil {
		c.unannounced = e.Kind != StateOnly
		return err
	}
	c.times.add(time.Since(e.commitBegan))
	c.Progress.CommitMedian.Store(int64(c.times.median()))
	if e.Kind == Tasks {
		c.unannounced = true
	} else {
		c.Begin()
	}
	return nil
}

// Announce lets the tasks continue after an epoch that has committed, or had nothing to commit.
func (c *Committer) Announce(e *dataflow.Epoch) {
	c.unannounced = false
	e.Announce()
}

// Resolve brings state and participants to the last commit, after a failure has stopped the tasks. The function end must
// end the open transaction, and return the ID of the log's last commit. Resolve returns false if end fails, or if another
// worker has committed. The caller must then take the shard over again.
func (c *Committer) Resolve(ctx context.Context, end func(ctx context.Context, inDoubt bool) (id string, ok bool)) (bool, error) {
	e := c.inDoubt
	if c.unannounced {
		c.State.Finalize(!c.Tentative)
	}
	c.inDoubt, c.unannounced = nil, false
	switch id, ok := end(ctx, e != nil); {
	case ok && e != nil && id == e.Outcome.CommitID:
		c.State.Finalize(!c.Tentative)
		return true, c.apply(ctx, e)
	case !ok || id != c.Last.CommitID:
		return false, nil
	}
	c.Txn.Reset()
	c.State.Abort()
	return true, c.notifyParticipants(func(p Participant) error { return p.Aborted(ctx) })
}

// Reset forgets the open epoch, when the last commit has been loaded from the log.
func (c *Committer) Reset() {
	c.inDoubt, c.unannounced = nil, false
	c.Txn.Reset()
}

// record writes the participants' records, the splits' positions and the epoch's own record.
func (c *Committer) record(ctx context.Context, e *Epoch) error {
	if c.AtLeastOnce { // without a transaction, a position could be in the log before its rows
		if err := c.Txn.Log.Flush(ctx); err != nil {
			return err
		}
	}
	if err := e.Outcome.AddSetBack(); err != nil {
		return err
	}
	for _, p := range c.participants {
		if err := p.Record(ctx, e); err != nil {
			return err
		}
	}
	for _, r := range e.Acks.Splits {
		at := committed.SplitState{Known: true, Position: r.Position, Watermark: r.Watermark, Superseded: r.Superseded, Finished: r.Finished, Hold: r.Hold}
		if err := e.Outcome.AddSplit(r.Node, r.Split.ID, at); err != nil {
			return err
		}
		if err := e.Outcome.AddArrivals(r.Node, r.Split.ID, r.Arrivals); err != nil {
			return err
		}
		e.Outcome.AddIndexUpdate(r.Node, r.Split.ID, r.Index)
		if err := e.Outcome.AddMarks(r.Node, r.Split.ID, r.Marks); err != nil {
			return err
		}
	}
	if e.Acks.SinkWatermarks != nil {
		e.Outcome.Sinks.Watermarks = e.Acks.SinkWatermarks
	}
	if e.Acks.Clocks != nil {
		e.Outcome.AddClocks(e.Acks.Clocks)
	}
	return e.Outcome.AddEpoch(e.recordSteps())
}

func (c *Committer) endTransaction(ctx context.Context, o *committed.Outcome) error {
	if err := c.Txn.Log.Flush(ctx); err != nil { // Seal needs the end offsets
		return err
	}
	return c.Txn.Log.Commit(ctx, c.Group(), o.Seal())
}

// apply advances c.Last to an epoch that has committed, and notifies the participants.
func (c *Committer) apply(ctx context.Context, e *Epoch) error {
	c.Last.Advance(e.Outcome)
	c.Txn.Reset()
	err := c.notifyParticipants(func(p Participant) error { return p.Committed(ctx, e) })
	c.Progress.Life.Committed(e.began, e.commitBegan)
	c.Spans.EndEpoch(spans.Epoch{Number: e.Outcome.Epoch, Rows: e.Rows(), Began: e.began, CommitBegan: e.commitBegan})
	return err
}

// notifyParticipants calls outcome for every participant, even after a call has failed, and joins the errors.
func (c *Committer) notifyParticipants(outcome func(Participant) error) error {
	var errs []error
	for _, p := range c.participants {
		if err := outcome(p); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// Rows returns how many rows the sources have read in the epoch.
func (e *Epoch) Rows() (n int64) {
	for _, r := range e.Acks.Splits {
		n += r.Rows
	}
	return n
}

// recordSteps adds to the outcome the operators that have results left to emit after the barrier. It returns the
// watermark of each operator that has emitted all results up to its watermark. For an operator that reads the clock, it
// returns the clock's time instead.
func (e *Epoch) recordSteps() map[*dsl.Node]int64 {
	if e.Acks.Reached == nil {
		return nil // no task has run
	}
	finished, unfinished := map[*dsl.Node]int64{}, map[*dsl.Node]committed.Unfinished{}
	for n, r := range e.Acks.Reached {
		switch {
		case e.Tentative: // a tentative epoch leaves nothing in the operators' state
		case e.Acks.Unfinished[n]:
			unfinished[n] = committed.Unfinished{Watermark: r.Watermark, Tables: r.Tables, Loaded: r.Loaded}
		default:
			finished[n] = r.Watermark
		}
		if n.Op.ReadsClock && !e.Tentative {
			finished[n] = r.Clock
		}
	}
	e.Outcome.AddSteps(unfinished, e.Flushing)
	return finished
}
