package shard

import (
	"context"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/operators/columnar"
)

// Deliveries advance only by commits. An ordinary epoch carries their progress along. Where none follows,
// or none may, epochs without tasks commit only that progress and its error rows.

// defaultDeliveryGrace leaves a third of the time that a stop may take to the last commits.
const defaultDeliveryGrace = 20 * time.Second

// quietWait is how long a stop waits for healthy sinks without a message.
const quietWait = 2 * time.Second

// rejecter writes the error rows of a delivery: a generation whose tasks are paused, or a builder.
type rejecter interface {
	Reject(sink *dsl.Node, rows *columnar.Batch, causes []error) error
}

// commitUrgent reports whether the open epoch should end for them. Deliveries that keep up let it run
// its course, since many small epochs would slow down a pipeline that is behind.
func (s *Shard) commitUrgent(g *dataflow.Generation) bool {
	return s.Owner.Wanted() || s.Outboxes.Urgent() || s.Outboxes.Due() && g.Drained()
}

// awaitRoom delivers until no outbox is full, or the run is asked to end.
func (s *Shard) awaitRoom(ctx context.Context, r rejecter) error {
	return s.deliverWhile(ctx, r, func() bool { return s.Outboxes.Full() && !s.stopped(ctx) })
}

// deliverAll delivers until no row waits, or a run that was asked to end is out of time.
func (s *Shard) deliverAll(ctx context.Context, r rejecter) error {
	s.Outboxes.Hurry = true
	defer func() { s.Outboxes.Hurry = false }()
	announced := false
	err := s.deliverWhile(ctx, r, func() bool {
		waiting := s.Outboxes.Waiting()
		announced = announced || waiting && s.announceWait(ctx)
		return waiting
	})
	if err == nil && s.Outboxes.Waiting() {
		s.Logger.Warn("stopping although rows wait for delivery; they stay in the log for the next run", "waited", s.DeliveryGrace)
	}
	return err
}

// announceWait logs what a stop waits for, if there is an outage or the wait is long. It reports whether it has.
func (s *Shard) announceWait(ctx context.Context) bool {
	if !s.stopped(ctx) || s.stoppedFor(ctx) < quietWait && s.Progress.Status() != monitor.StatusRetrying {
		return false
	}
	s.Logger.Warn("waiting for rows to be delivered before stopping or restarting; to quit now, interrupt twice: the rows stay in the log",
		"sinks", strings.Join(s.Outboxes.WaitingSinks(), ","), "at_most", s.DeliveryGrace)
	return true
}

// deliverWhile commits what is due, and waits for more while unfinished. No task may write meanwhile.
func (s *Shard) deliverWhile(ctx context.Context, r rejecter, unfinished func() bool) error {
	for s.stoppedFor(ctx) < s.DeliveryGrace {
		err := s.Outboxes.Err()
		switch {
		case err != nil:
		case s.Commits.Due():
			err = s.commitDeliveries(ctx, r)
		case !unfinished():
			return nil
		default:
			err = s.awaitDeliveries(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Shard) commitDeliveries(ctx context.Context, r rejecter) error {
	s.Commits.Begin()
	if err := s.Outboxes.Complete(r.Reject); err != nil {
		return err
	}
	if err := s.Commits.Commit(ctx, commit.Epoch{Kind: commit.SinksOnly}); err != nil {
		return err
	}
	s.failures = 0
	return nil
}

// stopPoll is how soon a wait for deliveries notices a stop, and then the end of its grace.
const stopPoll = 50 * time.Millisecond

func (s *Shard) awaitDeliveries(ctx context.Context) error {
	select {
	case <-s.txn.Wakeup:
	case <-time.After(stopPoll):
	case <-s.tenure.Lost:
		return memberLost{s.tenure.Err}
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}
