package dataflow

import (
	"time"

	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/operators/columnar"
)

// quietClock is the event time of a group while none of its splits is active. It is zero otherwise.
type quietClock struct {
	since time.Time
	base  int64 // the group's highest watermark at that moment
}

// idleTarget returns the watermark at which an idle split holds no window open:
//
//  1. that of its source's active splits, if there are any;
//  2. otherwise, for each operator that it feeds, that of the operator's active inputs;
//  3. if those are all idle too, the highest of their watermarks plus the time since then.
func (l *lane) idleTarget(now time.Time) int64 {
	l.pacer.mu.Lock()
	defer l.pacer.mu.Unlock()
	if least := leastOf(l.siblings, (*lane).active); least != columnar.MaxTime {
		return least
	}
	target := columnar.MinTime
	for _, g := range l.groups {
		least := leastOf(g.lanes, (*lane).active)
		if least == columnar.MaxTime {
			least = g.quietTime(now)
		}
		target = max(target, least)
	}
	return target
}

// quietTime reads the group's clock. It moves in whole seconds, because each step costs a commit.
func (g *timeGroup) quietTime(now time.Time) int64 {
	highest := columnar.MinTime
	for _, l := range g.lanes {
		if !l.table {
			highest = max(highest, l.watermark)
		}
	}
	if highest == columnar.MinTime {
		return highest
	}
	if g.since.IsZero() || highest > eventtime.Add(g.base, max(0, now.Sub(g.since).Microseconds())) {
		g.since, g.base = now, highest
	}
	return eventtime.Add(g.base, max(0, now.Sub(g.since).Truncate(time.Second).Microseconds()))
}
