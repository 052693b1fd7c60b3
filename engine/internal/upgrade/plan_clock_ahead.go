package upgrade

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
)

// The time of arrival never goes back by itself, so a clock that was ahead gives rows wrong times long after it is
// corrected. --drop-state with the name of such a source discards the source's watermarks, and keeps its positions.
// Rows with wrong times keep those times, so the operators see the following rows as far out of order.

// timersRestart tells the user what a backfill does to an operator with plan.HasClockTimers.
const timersRestart = "rows that are read again count as arriving now, so their timers and expire begin again, also those that had run out"

// setBack is the plan for setting the time of arrival back to the present.
type setBack struct {
	to      int64
	sources []*dsl.Node // the sources whose watermarks are set back; see onArrivalClock
	warning string
}

// setTimeBack sets the watermarks in the recovery scan back to the present, if --drop-state names a source whose time
// of arrival is ahead of the clock. The epoch must have been loaded.
func (p *planner) setTimeBack() error {
	now := time.Now()
	for _, f := range p.plan.Sources {
		n := f.Head
		if n.EventTime == nil || !n.EventTime.Arrival || !slices.Contains(p.policy.Drop, n.Name) {
			continue
		}
		reached := p.last.Positions.HighestWatermark(p.RecoveryScan, n)
		if reached <= now.Add(monitor.ClockTolerance).UnixMicro() {
			continue
		}
		p.setBack = &setBack{to: now.UnixMicro(), sources: onArrivalClock(p.plan), warning: fmt.Sprintf(
			"source %s: the time of arrival is set back from %s to %s; a window in between that has had a result gets another, of its later rows only",
			n.Name, secondText(reached), secondText(now.UnixMicro()))}
		p.last.Positions.SetTimeBack(p.RecoveryScan, p.setBack.sources, p.setBack.to)
		_, err := p.last.Load(p.Recorded)
		return err
	}
	return nil
}

// onArrivalClock returns the sources whose event time is the time of arrival, which share one clock, and the sources
// whose watermarks meet those sources' watermarks in an operator.
func onArrivalClock(p *plan.Plan) (sources []*dsl.Node) {
	for _, f := range p.Sources {
		meets := func(other *plan.Fragment) bool {
			return other.Head.EventTime != nil && other.Head.EventTime.Arrival && p.Groups[other.Head] == p.Groups[f.Head]
		}
		if slices.ContainsFunc(p.Sources, meets) {
			sources = append(sources, f.Head)
		}
	}
	return sources
}

// invalidates reports whether an operator's state would give wrong results after its time has gone back. b may be nil.
func (b *setBack) invalidates(p *plan.Plan, n *dsl.Node) bool {
	if b == nil || !plan.DownstreamOf(p.Graph, b.sources...)[n] || n.Op.Lookup {
		return false
	}
	t := n.Op.Timing
	if t == nil { // a misdated row would count as the latest of its key
		return n.Table != nil && (n.Op.RisingTimes || n.Op.Positions || n.Op.ReadsClock)
	}
	end := t.FirstEnd(b.to)
	independentWindows := t.FirstStart != nil && t.Reach != 0 && t.FirstStart(end) == end
	return !independentWindows
}

// clockWasAhead reports whether a node has committed a value of now() that is still in the future.
func (p *planner) clockWasAhead(n *dsl.Node) bool {
	if n.Op == nil || !n.Op.ReadsClock {
		return false
	}
	at, known := p.last.Operators.EmittedBy(n)
	return known && at > time.Now().Add(monitor.ClockTolerance).UnixMicro()
}

// checkClock marks an operator as stale if its committed now() is in the future, so that the user can rebuild or drop
// its state. Otherwise its table is correct again once that time has come.
func checkClock(p *planner, s *OperatorState) {
	if s.change == unfit || !p.clockWasAhead(s.node) {
		return
	}
	at, _ := p.last.Operators.EmittedBy(s.node)
	s.set(stale, fmt.Sprintf("a clock was ahead, so now() stays at %s until then, unless its state is rebuilt or dropped", secondText(at)))
	s.warn, s.absent = true, false
	if slices.Contains(p.policy.Drop, s.Operator) {
		s.change = unfit
	}
}
