package dataflow

import (
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

// taskClock is the processing time of an operator with Plan.ReadsClock: the value of now(), or the time of its timers.
//
//  1. The time comes from the arrivalClock, which is read once for all tasks when a barrier begins. The age of the operator's
//     unread input is subtracted; see task_clock_unread_input.go.
//  2. The epoch commits the time with the state, and the next execution continues from there, so it never goes back.
//  3. The time stands still while reading is halted (see readingHalted), and after the end of bounded input.
//  4. In two cases the time jumps ahead of the input, to when the pipeline resumed. The filter then holds back the changes of
//     its result table until the input has come that far too. The first case is the first rows of an input table, which must
//     be compared with some time, although later rows may replace them. The second is the rows that a stream got while the
//     pipeline was stopped, which would otherwise enter the result table before older rows have left it.
//  5. Unlike a table, a timer emits its results only once. So no timer fires in a backfill, whose output is discarded, nor by
//     rule 4. Like event-time timers, all fire in the end-of-input flush.
type taskClock struct {
	reader operator.ClockReader // nil for any other operator
	now    int64                // MinTime before the first barrier, unless one was committed
	due    atomic.Int64         // the operator's NextChange, as of the last barrier

	callbacks operator.Callbacks // nil unless the operator's rows have their time of arrival
	arrival   func() int64       // reads the arrivalClock
	backfills bool               // the execution is a backfill

	fragment   *plan.Fragment // the fragment that the task runs
	met        []plan.Hop     // the hops of other input that the operator's rows meet downstream; see plan.Plan.HopsMeetingClockFilter
	metSources []*dsl.Node    // the sources whose rows pass the hops in met
	bounded    bool           // all sources of the pipeline are bounded

	resumed   int64 // when the pipeline last resumed; a copy of inputTimes.resumed
	behind    bool  // input from before resumed is still unread
	holds     bool  // the operator holds back its table's changes; see rule 4
	first     bool  // what it holds back are a table's first rows
	finishing bool  // it finishes the steps of an earlier execution, which therefore held nothing back
}

// committed returns the time that an epoch commits. That is MinTime while a table's first rows are held back, so that the next
// execution holds them back again.
func (c *taskClock) committed() int64 {
	if c.first && c.holds {
		return columnar.MinTime
	}
	return c.now
}

// openClock gives an open operator the time of the last commit.
func (b *Builder) openClock(t *task) error {
	c := &t.clock
	c.now = columnar.MinTime
	if t.node.Op.Timing == nil {
		c.callbacks, _ = t.op.(operator.Callbacks)
		c.arrival = b.arrival.now
	}
	if !t.node.Op.ReadsClock {
		return nil
	}
	if c.reader, _ = t.op.(operator.ClockReader); c.reader == nil {
		return fmt.Errorf("operator %s: its plan sets ReadsClock, but the operator type %s does not implement operator.ClockReader", t.node.Name, t.node.Verb)
	}
	c.met = b.env.Plan.HopsMeetingClockFilter(t.node)
	c.metSources = plan.SourcesBehind(c.met)
	if at, known := b.env.Emitted(t.node); known {
		return t.setClock(at)
	}
	return nil
}

// setArrivalTime passes the time of arrival of the next rows to an operator with callbacks.
func (c *taskClock) setArrivalTime() {
	if c.callbacks == nil {
		return
	}
	now := c.arrival()
	if c.now != columnar.MaxTime {
		now = max(now, c.now)
	}
	if now != columnar.MaxTime { // a trial can advance to MaxTime
		c.callbacks.SetArrival(now)
	}
}

// readClock stores the processing time in an epoch whose barrier begins, if any operator reads the clock.
func (ex *Execution) readClock(e *Epoch) {
	if !slices.ContainsFunc(ex.build.env.Plan.Stages, func(f *plan.Fragment) bool { return f.Head.Op.ReadsClock }) {
		return
	}
	e.now, e.clockStands = ex.build.arrival.now(), e.EndFlush || ex.readingHalted()
	if !e.EndFlush {
		e.input = ex.measureInput()
	}
	if at := time.UnixMicro(e.now); time.Until(at) > monitor.ClockTolerance {
		ex.clockWarning.Do(func() { ex.build.warnOfClock(at) })
	}
}

// readingHalted reports whether the splits read nothing because the pipeline stops, is paused, drains, or waits for a sink's
// full outbox. The clock must then cause no further epochs.
func (ex *Execution) readingHalted() bool {
	b := ex.build
	throttled := b.throttle.held() != nil && !b.env.Plan.Graph.Bounded() // a bounded run's last epoch must have the present time
	return throttled || ex.readsNoMore.Load() || b.pause.suspended.Load()
}

// warnOfClock reports that the machine's clock was set back under operators that read it.
func (b *Builder) warnOfClock(now time.Time) {
	for n := range b.stages {
		if plan.HasClockTimers(n) {
			b.env.Progress.Context(n).Log().Warn("its time is ahead of the clock, so timers fire early; millrace plan says how to set it back", "now", now.UTC())
		} else if n.Op.ReadsClock {
			b.env.Progress.Context(n).Log().Warn("now() is ahead of the clock, so rows enter and leave early; millrace plan says how to set it back", "now", now.UTC())
		}
	}
}

// flushByClock sets the operator's clock for an epoch, calls flushOperator, and records when the clock next changes a result.
func (t *task) flushByClock(e *Epoch) error {
	c := &t.clock
	if c.reader == nil {
		return t.flushOperator()
	}
	if err := t.setClock(t.clockOf(e)); err != nil {
		return err
	}
	if err := t.flushOperator(); err != nil {
		return err
	}
	return guard(t.node, func() error {
		if c.behind { // only further epochs let it catch up, so the next is due now
			c.due.Store(e.now)
		} else {
			c.due.Store(c.reader.NextChange())
		}
		return nil
	})
}

// clockOf returns the operator's time in an epoch.
func (t *task) clockOf(e *Epoch) int64 {
	c, now := &t.clock, t.followInput(e)
	switch timers := plan.HasClockTimers(t.node); {
	case timers && c.backfills:
		return 0
	case timers && e.EndFlush && t.steps.watermark == columnar.MaxTime:
		return columnar.MaxTime
	case e.clockStands && c.now != columnar.MinTime:
		return c.now
	}
	return now
}

// followInput returns the time that the operator's unread input allows, and tells the operator whether to hold back its table's
// changes (rule 4 of taskClock).
func (t *task) followInput(e *Epoch) int64 {
	c, in := &t.clock, e.input
	holder, canHold := t.op.(operator.ChangeHolder)
	if canHold {
		defer func() { holder.HoldTable(c.holds) }()
	}
	if in == nil || c.finishing {
		c.behind, c.holds = false, false
		return e.now
	}
	isNew := c.now == columnar.MinTime
	if in.resumed > c.resumed {
		isTable := plan.IsTableInput(t.node, 0)
		c.first = isTable && (isNew || c.holds)
		c.holds = canHold && (c.first || !isTable && !isNew)
		c.behind = true
	}
	c.resumed = in.resumed
	asOf := min(in.of(t.node), in.ofOthers(c))
	if asOf >= c.resumed {
		c.behind, c.holds = false, false
	}
	if c.holds || isNew && t.node.Table != nil {
		asOf = max(asOf, c.resumed)
	}
	return e.now - (in.present - asOf)
}

func (t *task) setClock(now int64) error {
	if now <= t.clock.now {
		return nil
	}
	t.clock.now = now
	return guard(t.node, func() error { return t.clock.reader.SetClock(now) })
}

// UntilClockChange returns the time until a barrier can have results by the clock alone.
func (ex *Execution) UntilClockChange() time.Duration {
	due := columnar.MaxTime
	for _, t := range ex.tasks {
		if t.clock.reader != nil {
			due = min(due, t.clock.due.Load())
		}
	}
	if due == columnar.MaxTime || ex.readingHalted() {
		return math.MaxInt64
	}
	return max(0, time.UnixMicro(due).Sub(time.UnixMicro(ex.build.arrival.now())))
}
