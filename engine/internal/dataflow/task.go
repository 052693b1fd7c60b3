package dataflow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// stage holds the running tasks of a keyed operator, and the exchange that feeds them.
type stage struct {
	tasks    []*task
	exchange *exchange.Exchange
	lookup   *lookup // nil unless the operator is a lookup

	forecast eventtime.Forecast // the coordinator owns it; see Execution.UntilWindowEnds
}

// task is one parallel instance of a keyed operator: a goroutine that owns some state partitions.
//
//  1. State at a barrier reflects whole epochs: the task does not read past a sender's barrier
//     until the epoch has committed.
//  2. Changes reach the changelog in the epoch's transaction and become final when it commits.
//  3. The operator sees the lowest watermark of its senders. Rows that a watermark triggers are
//     emitted before that watermark, in several epochs if need be (see task_steps.go).
type task struct {
	// Settings, and what the task shares with the execution. They are set before Run, so any goroutine can read them.
	node               *dsl.Node
	inbox              *exchange.Inbox
	backend            State
	isolation          *isolation
	hasOutput          *outputFlag
	hasResults         *outputFlag            // for the results that wait for its barrier
	spilled            *atomic.Bool           // shared by all tasks; see eventtime.Memory
	openBarrier        func() *barrierRequest // returns the coordinator's open barrier
	tolerate           func()                 // if set, it is called instead of failing; see checkRetractions
	stateMemory        int64                  // options.state_memory, which the budget can exceed
	temporary          bool                   // see plan.Plan.Temporary
	feedsExpiry        bool                   // keys expire in this operator or downstream
	limit, tablesLimit int64                  // the highest watermarks that the operator gets, for its input and its tables

	// The operator and its output. The task's goroutine owns this group and all groups below. The coordinator uses them only
	// while the task is paused at a barrier, or not running.
	op    operators.Operator
	out   *nodeOutput
	chain *chain
	gate  *gate

	// State, and its commits. The task's goroutine owns these.
	state     *statestore.Task
	view      *statestore.View // the operator's part of state
	changelog Writer
	reported  *Epoch             // the epoch whose changes are written but not yet final
	migration operator.Migration // at the last barrier
	byWindow  *byWindow
	scan      *tableScan // nil unless a scan is in progress
	reads     taskReads

	// Event time and processing time. The task's goroutine owns these, but the coordinator reads clock.due and waiting at any
	// time.
	min     *minWatermark // the lowest watermark of the senders
	steps   steps
	clock   taskClock
	waiting *waitingResults // nil unless the sources are live, and so can become silent
	oldRows oldRows
	closed  int64 // see taskReport.closed
	// newest is the highest event time that an operator with Timing has received. It is tracked only if the operator emits a
	// table, whose rows have no event time.
	newest int64
	// highest is the highest watermark below MaxTime that any sender has sent, if feedsExpiry is set. The operator gets it
	// before MaxTime, since the values that min passes on its way there depend on the order in which the senders end.
	highest int64

	// Joins with tables and lookups. The task's goroutine owns these.
	tables      *minWatermark // the lowest watermark of the senders of table changes; nil if there are none
	ended       []int         // senders of table changes that have ended; see checkEndedTables
	afterTable  int           // how many stream rows have had to wait for the senders in ended
	lateChanges lateChanges
	load        loadProgress
	held        *heldRows
	sweeps      sweeps
}

// run handles the messages of the task's inbox until ctx ends.
func (t *task) run(ctx context.Context) error {
	// CloseOn outlives the task, since senders may be blocked on the inbox of a failed task. It does not leak: every
	// execution's ctx is canceled.
	t.inbox.CloseOn(ctx)
	defer t.stopScan()
	t.checkLoaded() // its table may have no splits
	if err := t.catchUp(); err != nil {
		return err
	}
	for {
		sender, m, aligned, err := t.nextMessage()
		if err == nil {
			err = t.handle(sender, m)
		}
		if err == nil && m.Kind != exchange.BarrierKind && t.holdsOutput(m) {
			t.hasResults.raise()
		}
		if err == nil && aligned {
			err = t.endEpoch(ctx)
		}
		if err != nil {
			return err
		}
	}
}

// handle processes one message. A barrier ends the epoch only once it is aligned.
func (t *task) handle(sender int, m exchange.Message) error {
	if m.Kind != exchange.BarrierKind {
		t.waiting.outdate()
	}
	switch m.Kind {
	case exchange.RowsKind:
		defer m.Rows.Release()
		admitted := t.byWindow.admit(m.Rows.Batch)
		if t.byWindow != nil && admitted.Len() == 0 {
			return nil
		}
		if m.Input == len(t.node.Inputs) {
			t.steps.emptied = false
			return t.processPartials(admitted)
		}
		if changes := t.node.Op.Changes; changes == nil || changes[m.Input] {
			t.steps.emptied = false
		}
		if b := m.Rows.Batch; t.node.Table != nil && t.node.Op.Timing != nil && len(b.EventTime) > 0 {
			t.newest = max(t.newest, slices.Max(b.EventTime))
		}
		t.lateChanges.check(t.node, m.Input, m.Rows.Batch)
		t.checkOldRows(m.Rows.Batch)
		if err := t.checkEndedTables(m.Input, m.Rows.Batch); err != nil {
			return err
		}
		return t.process(m, admitted)
	case exchange.WatermarkKind:
		t.senderReached(sender, m.Watermark)
		return t.catchUp()
	case exchange.BarrierKind:
		if m.Loaded {
			t.senderLoaded(sender)
			return t.catchUp()
		}
	case exchange.EndedKind:
		t.ended = append(t.ended, sender)
	case exchange.TruncateKind:
		t.steps.addTruncation(m.Truncation)
		return t.catchUp()
	case exchange.CompleteKind:
		if merger, ok := t.op.(operator.Merger); ok && m.KeepsMissing {
			return guard(t.node, func() error { return merger.Merge(m.Reading) })
		}
		if c, ok := t.op.(operator.Completer); ok {
			return guard(t.node, func() error { return c.Complete(m.Reading) })
		}
	}
	return nil
}

func (t *task) senderReached(sender int, watermark int64) {
	if t.tables != nil {
		t.tables.set(sender, watermark)
	}
	t.min.set(sender, watermark)
	if t.feedsExpiry && watermark != columnar.MaxTime {
		t.highest = max(t.highest, watermark)
	}
}

// call runs operator code, then flushes the rows that failed in it.
func (t *task) call(f func() error) error {
	if err := guard(t.node, f); err != nil {
		return err
	}
	return t.chain.fails.flush()
}

// process gives the operator the rows b of a message.
func (t *task) process(m exchange.Message, b *columnar.Batch) error {
	t.clock.setArrivalTime()
	if t.isolation.rowByRow.Load() {
		return t.processRowByRow(m, b)
	}
	return t.call(func() error { return t.op.Process(m.Input, b, t.out) })
}

// processRowByRow looks for the row that caused a failure. That row may have left state half
// changed, so the epoch aborts once more, and the next attempt sends the row to the error port.
func (t *task) processRowByRow(m exchange.Message, b *columnar.Batch) error {
	err := eachRow(b, func(one *columnar.Batch, row int32) error {
		at := rowID(m, row)
		if cause, known := t.isolation.skip[at]; known {
			t.out.RowError(b, row, cause)
			return nil
		}
		err := guard(t.node, func() error { return t.op.Process(m.Input, one, t.out) })
		if cause, own := asNodeFailure(err, t.node); own {
			return &PoisonRow{Node: t.node, at: at, row: origin(b, row), Cause: cause}
		}
		return err
	})
	if err != nil {
		return err
	}
	return t.chain.fails.flush()
}

// rowID identifies a row across attempts, or returns "" if its origin is unknown. It includes the
// source because split IDs are unique only within one.
func rowID(m exchange.Message, row int32) string {
	b := m.Rows.Batch
	if m.ID != 0 {
		return fmt.Sprintf("%d/%d/%d", m.ID, b.Keys.Partition[row], row) // several tasks get a part of the message
	}
	if b.Pos == nil || b.Pos.From != nil {
		return ""
	}
	return fmt.Sprintf("%d/%s/%s", m.Input, b.Pos.Source, origin(b, row))
}

// flushOperator calls the operator's end-of-epoch hook, if it has one, and then passes on a watermark
// that has waited for its rows.
func (t *task) flushOperator() error {
	s, ok := t.op.(operators.EpochFlusher)
	if !ok {
		return nil
	}
	err := t.tryFlush(s)
	if err == nil {
		err = t.checkRetractions()
	}
	if err == nil && !t.steps.flushing {
		err = t.forgetFinalWindows()
	}
	rowsLeft := t.steps.flushing || t.node.Op.ByCommit && t.steps.unfinished // it may not have been told the clock
	if w := t.steps.watermark; err != nil || rowsLeft || !t.awaitsFlush(w) || w == columnar.MinTime {
		return err
	}
	return t.chain.watermark(t.steps.watermark)
}

// endEpoch reports to the epoch's barrier and waits for the outcome.
func (t *task) endEpoch(ctx context.Context) error {
	req := t.openBarrier()
	if err := t.report(req); err != nil {
		return err
	}
	t.chain.stopwatch.Set(stopwatch.Blocked)
	if err := req.epoch.wait(ctx); err != nil {
		return err
	}
	t.chain.stopwatch.Set(stopwatch.Busy)
	return t.startEpoch(req.epoch)
}

// startEpoch resumes the task after the epoch e has committed.
func (t *task) startEpoch(e *Epoch) error {
	t.finalizeState()
	if e.Last {
		return nil // no epoch follows
	}
	if t.scan != nil {
		t.inbox.Release()
		return nil
	}
	if t.state.OverBudget() || outgrowsOption(t.backend, t.stateMemory) {
		t.spilled.Store(true)
	}
	if err := t.backend.Checkpoint(t.node, t.state, e.Number); err != nil {
		return err
	}
	t.answerAfterCommit()
	t.inbox.Release()
	t.steps.spent = t.steps.unfinished && t.steps.throttle.held() != nil
	return t.catchUp()
}

// finalizeState makes the changes of a committed epoch final. Execution.Stop also calls it, for
// tasks that exited while their epoch was committing.
func (t *task) finalizeState() {
	switch e := t.reported; {
	case e == nil || !e.committed():
		return
	case e.Last && !t.temporary:
		t.state.Abort()
	default:
		t.state.Commit()
	}
	t.reported = nil
}

// report ends the epoch: it passes the barrier on and writes the epoch's state changes.
func (t *task) report(req *barrierRequest) error {
	var scanned ScanProgress
	if scan := req.epoch.Scan; scan.Node == t.node {
		progress, err := t.scanStep(scan.From[t.state])
		if err != nil {
			return err
		}
		scanned = ScanProgress{t.state: progress}
	} else if err := t.joinDueRows(req.epoch); err != nil {
		return err
	} else if err := t.flushByClock(req.epoch); err != nil {
		return err
	}
	if err := t.findDue(); err != nil {
		return err
	}
	t.oldRows.report(t.chain.reportLoss)
	t.passAsOf(req.epoch.input)
	t.passInquiry(req.epoch.inquiry)
	t.chain.owesRows = t.node.Table != nil && t.steps.flushing
	t.chain.loaded = t.load.loadedIn(req.epoch) && t.held.loaded() && !t.steps.unfinished && !t.clock.behind
	if err := t.chain.barrier(); err != nil {
		return err
	}
	report := taskReport{node: t.node, closed: t.closed, reached: t.reached(), unfinished: t.steps.unfinished || t.scan != nil, scanned: scanned}
	err := t.state.Err()
	if t.temporary {
		report.changed = t.state.Changed()
	} else if !req.epoch.EndFlush {
		report.changed, err = t.changelog.AppendChanges(t.state)
	}
	if errors.Is(err, statestore.ErrDisk) {
		return fmt.Errorf("operator %s: %w", t.node.Name, err)
	}
	if err != nil {
		return fmt.Errorf("operator %s: write changelog: %w", t.node.Name, err)
	}
	report.sweeping, report.held = t.updateMigration() || t.state.Sweeping() || t.byWindow.sweeping(), t.reportHeldRows(req.epoch)
	t.reported = req.epoch
	req.acks.task(report)
	return nil
}
