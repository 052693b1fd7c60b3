package engine

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// stage is a keyed operator in a running generation: its tasks, and who owns
// which state partition.
type stage struct {
	partitions int     // state partitions
	owner      []int32 // task of each state partition
	tasks      []*task
	pools      []*batchPool // of each input
}

// task runs a keyed operator over a set of state partitions, one goroutine.
//
//  1. State at a barrier is that of whole epochs: a sender whose barrier has come
//     is not read until the epoch is decided.
//  2. Changes reach the changelog inside the epoch's transaction and become final
//     in memory only once it has committed.
//  3. The operator sees the least watermark of its senders, and what it emits at
//     a watermark leaves before the watermark does.
type task struct {
	node  *dsl.Node
	index int
	inbox *inbox
	chain *chain
	gate  *gate
	op    operators.Operator
	out   *nodeOutput
	view  *statestore.View
	state *statestore.Task
	min   *minWatermark
	// tables is the least watermark of the senders that bring changes of tables; nil where
	// the operator reads none.
	tables *minWatermark

	closed int64 // up to where the end of time has closed windows; MinTime: it has not come
	// limit is the highest watermark that the operator gets.
	limit int64

	reported *epoch // the last one whose changes are in its transaction and not yet final

	isolation     *isolation // watched after a failure
	checkpointing bool       // a checkpoint of this task is being written in slices

	log     changelogWriter                                    // of the epoch
	current func() *barrierRequest                             // the coordinator's open barrier
	after   func(ctx context.Context, t *task, e *epoch) error // between epochs: checkpoints
}

// changelogWriter takes the state's changes into the epoch's transaction.
type changelogWriter func(partition int32, key, value []byte) error

// run takes messages until ctx ends.
func (t *task) run(ctx context.Context) error {
	// The watch outlives the task: senders may be waiting for room in the inbox of a
	// task that has failed. Every generation's ctx ends.
	t.inbox.closeOn(ctx)
	for {
		sender, m, aligned, err := t.inbox.take()
		if err == nil {
			err = t.handle(sender, m)
		}
		if err == nil && aligned {
			err = t.endEpoch(ctx)
		}
		if err != nil {
			return err
		}
	}
}

// handle takes rows or a watermark. A barrier does nothing before it is aligned.
func (t *task) handle(sender int, m message) error {
	switch m.kind {
	case rowsKind:
		defer m.rows.release()
		return t.process(m.input, m.rows.batch)
	case watermarkKind:
		if err := t.tablesAt(sender, m.watermark); err != nil {
			return err
		}
		if t.min.set(sender, m.watermark) {
			return t.advance(min(t.min.min, t.limit))
		}
	case completeKind:
		if c, ok := t.op.(operators.Completer); ok {
			return guard(t.node, func() error { return c.Complete(m.reading) })
		}
	}
	return nil
}

// call runs operator code, then flushes the rows that failed in it.
func (t *task) call(f func() error) error {
	if err := guard(t.node, f); err != nil {
		return err
	}
	return t.chain.fails.flush()
}

func (t *task) process(input int, b *columnar.Batch) error {
	if t.isolation.rowByRow.Load() {
		return t.processRowByRow(input, b)
	}
	return t.call(func() error { return t.op.Process(input, b, t.out) })
}

// processCarefully feeds rows one by one after a failure. The row that fails is
// remembered by its origin, the epoch is aborted once more (the row may have
// changed state half-way), and the next try sends the row to the error port.
func (t *task) processRowByRow(input int, b *columnar.Batch) error {
	err := eachRow(b, func(one *columnar.Batch, row int32) error {
		at := rowID(input, b, row)
		if cause, known := t.isolation.skip[at]; known {
			t.out.RowError(b, row, cause)
			return nil
		}
		err := guard(t.node, func() error { return t.op.Process(input, one, t.out) })
		if cause, own := asNodeFailure(err, t.node); own {
			return &poisonRow{node: t.node, at: at, row: origin(b, row), cause: cause}
		}
		return err
	})
	if err != nil {
		return err
	}
	return t.chain.fails.flush()
}

// rowID names a row from one try of an epoch to the next; "" if its origin is not
// known. Splits of two sources may have the same name.
func rowID(input int, b *columnar.Batch, row int32) string {
	if b.Pos == nil {
		return ""
	}
	return fmt.Sprintf("%d/%s/%s", input, b.Pos.Source, origin(b, row))
}

// suspect is what the engine remembers about a node that failed, from one try of
// an epoch to the next.
type isolation struct {
	rowByRow atomic.Bool      // feed rows one by one, until the epoch has committed
	skip     map[string]error // origins of rows that made it fail; written between tries only
}

// poisonRow is a row that makes an operator fail whenever it is processed.
type poisonRow struct {
	node  *dsl.Node
	at    string // its rowID, "" if the row's origin is not known
	row   string // where it comes from, for people
	cause error
}

func (p *poisonRow) Error() string {
	return fmt.Sprintf("operator %s (%s): row %s: %v", p.node.Name, p.node.Verb, p.row, p.cause)
}

func (p *poisonRow) Unwrap() error { return p.cause }

// advance lets timers and windows up to w fire, then passes the watermark on.
func (t *task) advance(w int64) error {
	if w == columnar.MaxTime {
		t.out.latest = &t.closed
	}
	for {
		partition, at, key, ok, err := t.view.PopTimer(w)
		if err != nil {
			return fmt.Errorf("operator %s: timers: %w", t.node.Name, err)
		}
		if !ok {
			break
		}
		if err := guard(t.node, func() error { return t.op.Timer(partition, key, at, t.out) }); err != nil {
			return err
		}
	}
	if err := t.call(func() error { return t.op.Watermark(w, t.out) }); err != nil {
		return err
	}
	if timing := t.node.Op.Timing; timing != nil {
		w = subtractTime(w, timing.Hold)
	}
	return t.chain.watermark(w)
}

// settle lets the operator finish the epoch, if it wants to.
func (t *task) flushOperator() error {
	s, ok := t.op.(operators.Settler)
	if !ok {
		return nil
	}
	return t.call(func() error { return s.Settle(t.out) })
}

// endEpoch reports to the epoch's barrier and waits for the outcome.
func (t *task) endEpoch(ctx context.Context) error {
	req := t.current()
	if err := t.report(req); err != nil {
		return err
	}
	if err := req.epoch.wait(ctx); err != nil {
		return err
	}
	return t.startEpoch(ctx, req.epoch)
}

// startEpoch goes on behind the epoch e, which has committed.
func (t *task) startEpoch(ctx context.Context, e *epoch) error {
	t.finalizeState()
	if e.tentative {
		return nil // nothing comes after it
	}
	if err := t.after(ctx, t, e); err != nil {
		return err
	}
	t.inbox.release()
	return nil
}

// conclude makes the changes of a committed epoch final. A task may end with its generation
// while the epoch commits, and does not hear of it: then the generation calls this.
func (t *task) finalizeState() {
	switch e := t.reported; {
	case e == nil || !e.committed():
		return
	case e.tentative:
		t.state.Abort()
	default:
		t.state.Commit()
	}
	t.reported = nil
}

// report ends the epoch: it passes the barrier on and writes the epoch's state changes.
func (t *task) report(req *barrierRequest) error {
	if err := t.flushOperator(); err != nil {
		return err
	}
	if err := t.chain.barrier(); err != nil {
		return err
	}
	report := taskReport{node: t.node, closed: t.closed, watermark: t.min.min}
	if !req.epoch.tentative {
		err := t.state.Changes(func(partition int32, key, value []byte) error {
			report.changed = true
			return t.log(partition, key, value)
		})
		if err != nil {
			return fmt.Errorf("operator %s: write changelog: %w", t.node.Name, err)
		}
	}
	if req.epoch.last {
		report.entries = t.state.Stats().Keys
	}
	t.reported = req.epoch
	req.acks.task(report)
	return nil
}
