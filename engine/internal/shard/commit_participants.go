package shard

import (
	"context"
	"maps"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/outbox"
	"github.com/millrace/millrace/engine/internal/ownership"
)

// A participant adds its own records to each commit, and is told the outcome; see commit.Participant.

// newCommitter lists the features that take part in each commit. Sinks come last, since they can wait or fail.
func (s *Shard) newCommitter() *commit.Committer {
	return commit.New(
		commit.Env{Txn: s.txn, Last: s.Last, State: s.State, Group: s.groupMeta, AtLeastOnce: s.AtLeastOnce, Progress: s.Progress, Spans: s.Spans},
		outboxes{s.Outboxes, s.txn, s.Last},
		&confirmations{owner: s.Owner, last: s.Last},
		&s.doubts,
		&s.counters,
		&s.redriver,
		&s.peers,
		&s.temporaryFlush,
		&s.points,
		s.ledgers,
		s.sinks,
		&s.observer,
	)
}

// outboxes commits the rows for remote sinks, and the progress of their deliveries.
type outboxes struct {
	*outbox.Set
	txn  *commit.Transaction
	last *committed.Epoch
}

func (o outboxes) Record(ctx context.Context, e *commit.Epoch) error {
	if o.Written() { // an outbox records where its rows end
		if err := o.txn.Log.Flush(ctx); err != nil {
			return err
		}
	}
	o.Set.Record(e.Outcome, o.txn.Log)
	return nil
}

func (o outboxes) Committed(context.Context, *commit.Epoch) error {
	o.Set.Committed(o.last)
	return nil
}

func (o outboxes) Aborted(context.Context) error {
	o.Set.Aborted()
	return nil
}

// confirmations commits the UIDs that connectors have asked for. The commit also proves to those connectors that this
// worker still owns the pipeline; see package ownership.
type confirmations struct {
	commit.NopParticipant
	owner *ownership.Owner
	last  *committed.Epoch
	asked ownership.Questions // what the connectors had asked when the latest commit began
}

func (c *confirmations) Due() bool { return c.owner.Wanted() }

func (c *confirmations) Record(_ context.Context, e *commit.Epoch) error {
	c.asked = c.owner.Questions()
	e.Outcome.AddUIDs(c.asked.Users)
	return nil
}

func (c *confirmations) Committed(context.Context, *commit.Epoch) error {
	c.owner.Answer(c.asked, c.last.UIDs)
	return nil
}

// observer tells the worker of each commit.
type observer struct {
	commit.NopParticipant
	afterCommit func(context.Context)
}

func (o *observer) Committed(ctx context.Context, _ *commit.Epoch) error {
	if o.afterCommit != nil {
		o.afterCommit(ctx)
	}
	return nil
}

// counters adds an epoch's rows to the totals in its record, and counts its rows and losses once it has committed.
type counters struct {
	commit.NopParticipant
	progress *monitor.Progress
	last     *committed.Epoch
	rowsOut  int64          // of the latest attempt to commit
	discards []monitor.Lost // see Shard.Discard
}

func (c *counters) Record(_ context.Context, e *commit.Epoch) error {
	read := map[*dsl.Node]int64{}
	for _, r := range e.Acks.Splits {
		read[r.Node] += r.Rows
	}
	open := c.progress.OpenTotals(read)
	if !e.Tentative {
		maps.Copy(open, c.progress.OpenLosses(e.Outcome.Epoch))
	}
	c.rowsOut, e.Outcome.Totals = open.Pipeline().Out, monitor.SumTotals(c.last.Totals, open)
	return nil
}

func (c *counters) Committed(_ context.Context, e *commit.Epoch) error {
	p := c.progress
	p.ShowResults()
	p.ResetTotals()
	c.showTotals()
	p.CommitLosses(e.Outcome.Epoch, e.Tentative)
	for _, l := range c.discards {
		p.Lose(l.Node, l.Kind, l.Rows, l.Text)
	}
	p.Commits.Add(1)
	p.RowsWritten.Add(c.rowsOut)
	p.RowsIn.Add(e.Rows())
	c.discards = nil
	return nil
}

func (c *counters) Aborted(context.Context) error {
	c.progress.ResetTotals()
	return nil
}

// showTotals publishes the last epoch's totals, unless they are only one shard's.
func (c *counters) showTotals() {
	switch {
	case c.last.Layout.Distributed():
		c.progress.ShowTotals(nil)
	case c.last.FoundNone() && c.last.Totals == nil:
		c.progress.ShowTotals(monitor.Totals{})
	default:
		c.progress.ShowTotals(c.last.Totals)
	}
}

// Discard sets the losses to report once the first commit after a take-over has succeeded. Until that commit the rows
// are not lost, since the previous version could still deliver them.
func (s *Shard) Discard(lost []monitor.Lost) { s.counters.discards = lost }
