package dataflow

import (
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/forecast"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// waitingResults lets a task's results close while its sources are silent, which means that all their splits are idle. Silent
// sources have a silence clock, but advance only on request, so that as few rows as possible become late. At a barrier the task
// searches for the last result that the clock has passed, and requests that result's watermark. The rules are in eventtime's
// sources_clock.go.
//
// Apart from current, the task writes these fields only at a barrier, so the coordinator can read them.
type waitingResults struct {
	time   *sharedTime
	delays eventtime.Delays // by source, how far the operator's watermark trails it; see plan.Plan.WatermarkDelays
	tables eventtime.Delays // plan.Plan.TableDelays, for the tables for which awaitsTable is true

	current   bool  // the operator has had no message since next was found
	next      int64 // no result is due between requested and this watermark; MaxTime if none waits
	requested int64 // the watermark that the task has requested of its sources, or MinTime
	searched  int64 // the silence clock's time at the last barrier
}

func newWaitingResults(p *plan.Plan, n *dsl.Node, shared *sharedTime) *waitingResults {
	if p.Graph.Bounded() || p.Pipeline != nil { // only live input is ever silent
		return nil
	}
	tables := p.TableDelays(n)
	maps.DeleteFunc(tables, func(table *dsl.Node, _ int64) bool { return !awaitsTable(p, table) })
	return &waitingResults{time: shared, delays: byName(p.WatermarkDelays(n)), tables: byName(tables), next: columnar.MaxTime, requested: columnar.MinTime, searched: columnar.MinTime}
}

// outdate records that the operator has had a message, so next must be found again. It accepts a nil receiver.
func (w *waitingResults) outdate() {
	if w != nil {
		w.current = false
	}
}

// readClock returns the watermark to which the silence clock has come for the operator, or MinTime.
func (w *waitingResults) readClock() int64 {
	defer w.time.unlock()
	return w.time.lock().ClockAt(w.delays, time.Now())
}

// sourcesAt returns the watermark that the operator would have from its active splits, and from its foremost source.
func (w *waitingResults) sourcesAt() (active, highest int64) {
	sources := w.time.lock()
	defer w.time.unlock()
	return sources.ActiveAt(w.delays), sources.HighestAt(w.delays)
}

// findDue finds at a barrier when the operator's next result is due, and requests the watermark for the results that the
// silence clock has passed.
func (t *task) findDue() error {
	w := t.waiting
	if w == nil {
		return nil
	}
	w.searched = w.readClock()
	if t.steps.unfinished || t.scan != nil {
		w.current = false
		return nil
	}
	if !w.current || w.searched < w.requested { // a row has stopped the clock
		w.next, w.requested = t.nextDue(), columnar.MinTime
		w.current = true
	}
	if w.searched == columnar.MinTime {
		return nil
	}
	if plan.DatesChanges(t.node) { // a silent source must not backdate the changes that another source causes
		_, highest := w.sourcesAt()
		w.requested = min(w.searched, highest)
	} else if w.next <= w.searched {
		s := forecast.New(w.searched)
		if err := t.searchDue(s); err != nil {
			return err
		}
		w.next, w.requested = s.Next, max(w.requested, s.Last)
	}
	w.time.lock().Request(w.delays, w.requested)
	w.time.unlock()
	return nil
}

// AwaitsWatermark reports whether a later watermark may give an operator results. No task may be running.
func (ex *Execution) AwaitsWatermark(n *dsl.Node) bool {
	return slices.ContainsFunc(ex.build.stages[n].tasks, func(t *task) bool { return t.nextDue() != columnar.MaxTime })
}

// nextDue returns a watermark below which the operator emits no row, or MinTime if it cannot tell.
func (t *task) nextDue() (due int64) {
	if waits := plan.EmitsByWatermark(t.node) || t.node.Op.Expires || t.view.HasTimers(); !waits || !t.view.HasEntries() {
		return columnar.MaxTime
	}
	due = columnar.MinTime
	_ = guard(t.node, func() error { // if the operator fails, due stays MinTime
		switch op := t.op.(type) {
		case operators.Forecaster:
			due = op.NextDue()
		case operator.DueSearcher:
			if s := forecast.New(columnar.MinTime); op.SearchDue(s) == nil {
				due = s.Next
			}
		}
		return nil
	})
	return due
}

func (t *task) searchDue(s *forecast.Search) error {
	if op, exact := t.op.(operator.DueSearcher); exact {
		return guard(t.node, func() error { return op.SearchDue(s) })
	}
	s.AddFrom(t.waiting.next)
	return nil
}

// awaitsRequest reports whether the task has requested a watermark that it has not got yet.
func (t *task) awaitsRequest() bool { return t.waiting != nil && t.waiting.requested > t.min.min }

// SearchDue reports whether a silence clock may have passed a result. The coordinator must then end the epoch, since tasks
// search only at a barrier.
func (ex *Execution) SearchDue() bool {
	return !ex.readingHalted() && slices.ContainsFunc(ex.tasks, func(t *task) bool {
		w := t.waiting
		return w != nil && w.next != columnar.MaxTime && w.readClock() >= max(w.next, w.searched+1)
	})
}

// UntilDue returns how far the foremost and the slowest split must still go in event time until a result is due.
// ok is false unless both are less than limit.
func (ex *Execution) UntilDue(limit time.Duration) (foremost, slowest time.Duration, ok bool) {
	slowest = limit
	for _, t := range ex.tasks {
		w := t.waiting
		if w == nil || w.next == columnar.MaxTime {
			continue
		}
		least, highest := w.sourcesAt()
		if least >= w.next || eventtime.Add(least, slowest.Microseconds()) <= w.next {
			continue
		}
		highest = min(max(highest, least), w.next)
		foremost = time.Duration(w.next-highest) * time.Microsecond
		slowest = time.Duration(w.next-least) * time.Microsecond
	}
	return foremost, slowest, slowest < limit
}

// reportWaiting sets acks.Due and acks.Clocks. Tasks must be paused.
func (ex *Execution) reportWaiting(acks *Acks) {
	acks.Due = map[*dsl.Node]int64{}
	for _, t := range ex.tasks {
		if t.waiting == nil {
			continue
		}
		due := t.waiting.next
		if t.awaitsRequest() {
			due = t.waiting.requested
		}
		if other, known := acks.Due[t.node]; due != columnar.MaxTime && (!known || due < other) {
			acks.Due[t.node] = due
		}
	}
	acks.Clocks = ex.build.time.lock().Clocks(time.Now())
	ex.build.time.unlock()
	if len(acks.Due) == 0 && ex.Link == nil { // no result and no other shard needs the clocks
		clear(acks.Clocks)
	}
}
