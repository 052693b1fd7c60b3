package dataflow

import (
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// taskClock is the time of an operator with Plan.ReadsClock.
//
//  1. It is the time of arrival, read once for all tasks when a barrier begins.
//  2. The epoch commits it with the state, and the next execution continues from there, so it never goes back.
//  3. It stands still while the pipeline must come to rest, and after the end of bounded input.
type taskClock struct {
	reader operators.ClockReader // nil for any other operator
	now    int64                 // MinTime before the first barrier, unless one was committed
	due    atomic.Int64          // the operator's NextChange, as of the last barrier
}

// openClock gives an open operator the time of the last commit.
func (b *Builder) openClock(t *task) error {
	c := &t.clock
	c.now = columnar.MinTime
	if !t.node.Op.ReadsClock {
		return nil
	}
	if c.reader, _ = t.op.(operators.ClockReader); c.reader == nil {
		return fmt.Errorf("operator %s: its plan sets ReadsClock, but the operator type %s does not implement operators.ClockReader", t.node.Name, t.node.Verb)
	}
	if at, known := b.env.Emitted(t.node); known {
		return t.setClock(at)
	}
	return nil
}

// readClock sets the time of an epoch whose barrier begins.
func (ex *Execution) readClock(e *Epoch) {
	if !slices.ContainsFunc(ex.tasks, func(t *task) bool { return t.clock.reader != nil }) {
		return
	}
	e.now, e.clockStands = ex.build.arrival.now(), e.EndFlush || ex.comesToRest()
	if at := time.UnixMicro(e.now); time.Until(at) > monitor.ClockTolerance {
		ex.clockWarning.Do(func() { ex.build.warnOfClock(at) })
	}
}

// comesToRest reports whether the pipeline stops, pauses, drains, or waits for a sink.
func (ex *Execution) comesToRest() bool {
	b := ex.build
	throttled := b.throttle.held() != nil && !b.env.Plan.Graph.Bounded() // whose last epoch must have the present time
	return throttled || ex.readsNoMore.Load() || b.pause.suspended.Load()
}

// warnOfClock reports that the machine's clock was set back under operators that read it.
func (b *Builder) warnOfClock(now time.Time) {
	for n := range b.stages {
		if n.Op.ReadsClock {
			b.env.Progress.Context(n).Log().Warn("now() is ahead of the clock, so rows enter and leave early; millrace plan says how to set it back", "now", now.UTC())
		}
	}
}

// flushByClock is flushOperator at the time of an epoch.
func (t *task) flushByClock(e *Epoch) error {
	c := &t.clock
	if c.reader == nil {
		return t.flushOperator()
	}
	if !e.clockStands || c.now == columnar.MinTime {
		if err := t.setClock(e.now); err != nil {
			return err
		}
	}
	if err := t.flushOperator(); err != nil {
		return err
	}
	return guard(t.node, func() error {
		c.due.Store(c.reader.NextChange())
		return nil
	})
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
	if due == columnar.MaxTime || ex.comesToRest() {
		return math.MaxInt64
	}
	return max(0, time.UnixMicro(due).Sub(time.UnixMicro(ex.build.arrival.now())))
}
