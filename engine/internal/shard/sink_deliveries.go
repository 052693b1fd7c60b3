package shard

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/outbox"
	"github.com/millrace/millrace/operators/columnar"
)

// defaultDeliveryGrace is two thirds of the time that a stop may take, which leaves a third for the last commits.
const defaultDeliveryGrace = 20 * time.Second

// unloggedStopWait is how long a stop waits for healthy sinks before it logs a warning.
const unloggedStopWait = 2 * time.Second

// rejecter sends the rows that a remote sink has rejected to the error port. It is an execution whose tasks are paused,
// or a dataflow.Builder.
type rejecter interface {
	Reject(sink *dsl.Node, rows *columnar.Batch, causes []error) error
}

// Deliveries waits for the rows in the outboxes to be delivered to remote sinks.
//
// A delivery advances only when its progress is committed, which ordinary epochs do in passing. When no ordinary epoch
// follows, or none may run, Deliveries commits epochs without tasks. They hold only the progress and the rejected rows.
type Deliveries struct {
	// Grace is how long a run that was asked to end still delivers the rows that wait.
	Grace time.Duration

	*stopRequest
	outboxes *outbox.Set
	commits  *commit.Committer
	role     *role
	logger   *slog.Logger
}

// awaitOutboxSpace delivers until no outbox is full, or the run is asked to end.
func (d *Deliveries) awaitOutboxSpace(ctx context.Context, r rejecter) error {
	return d.deliverWhile(ctx, r, func() bool { return d.outboxes.Full() && !d.stopped(ctx) })
}

// deliverAll delivers until no row waits, or a run that was asked to end is out of time.
func (d *Deliveries) deliverAll(ctx context.Context, r rejecter) error {
	d.outboxes.Hurry = true
	defer func() { d.outboxes.Hurry = false }()
	announced := false
	err := d.deliverWhile(ctx, r, func() bool {
		waiting := d.outboxes.Waiting()
		announced = announced || waiting && d.announceWait(ctx)
		return waiting
	})
	if err == nil && d.outboxes.Waiting() {
		d.logger.Warn("stopping although rows wait for delivery; they "+d.fate(), "waited", d.Grace)
	}
	if held := d.outboxes.PartialSinks(); err == nil && len(held) > 0 && d.stopped(ctx) {
		d.logger.Warn("stopping within a snapshot or a transaction of a source; its results stay in the log until the next run completes them", "sinks", strings.Join(held, ","))
	}
	return err
}

// fate returns the words with which a warning explains what happens to the rows that the run does not deliver.
func (d *Deliveries) fate() string {
	if d.outboxes.Plan.Temporary {
		return "are dropped, since a run without --data starts from scratch"
	}
	return "stay in the log for the next run"
}

// announceWait logs which sinks a stop is waiting for, if there is an outage or the wait is long. It reports whether it
// has logged.
func (d *Deliveries) announceWait(ctx context.Context) bool {
	if !d.stopped(ctx) || d.stoppedFor(ctx) < unloggedStopWait && d.commits.Progress.Status() != monitor.StatusRetrying {
		return false
	}
	d.logger.Warn("waiting for rows to be delivered before stopping or restarting; to quit now, interrupt twice: the rows "+d.fate(),
		"sinks", strings.Join(d.outboxes.WaitingSinks(), ","), "at_most", d.Grace)
	return true
}

// deliverWhile commits the deliveries' progress whenever a commit is due, until unfinished returns false or a stop has
// used up its Grace. No task may write meanwhile.
func (d *Deliveries) deliverWhile(ctx context.Context, r rejecter, unfinished func() bool) error {
	for d.stoppedFor(ctx) < d.Grace {
		err := d.outboxes.Err()
		switch {
		case err != nil:
		case d.commits.Due():
			err = d.commit(ctx, r)
		case !unfinished():
			return nil
		default:
			err = d.await(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *Deliveries) commit(ctx context.Context, r rejecter) error {
	d.commits.Begin()
	if err := d.outboxes.Complete(r.Reject); err != nil {
		return err
	}
	if err := d.commits.Commit(ctx, commit.Epoch{Kind: commit.SinksOnly}); err != nil {
		return err
	}
	d.role.failures = 0
	return nil
}

// stopPoll is how soon a wait for deliveries notices a stop, and then the end of its grace.
const stopPoll = 50 * time.Millisecond

func (d *Deliveries) await(ctx context.Context) error {
	select {
	case <-d.commits.Txn.Wakeup:
	case <-time.After(stopPoll):
	case <-d.role.lease.Lost:
		return memberLost{d.role.lease.Err}
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}
