package dataflow

import (
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/operators/columnar"
)

// Silence can mean that nothing has happened, or that the rows are delayed. Whatever an idle split adds to its
// watermark makes delayed rows late, so it adds only what results need (ADR 5). It follows
//
//  1. the active splits of its source, if there are any;
//  2. otherwise, for each operator that it feeds, the operator's active inputs;
//  3. if those are all idle too, the highest of their watermarks. A clock then runs from there, and when it has passed
//     a waiting result, the task requests that result's watermark (due.go).
//
// When input resumes, its splits do so in any order. So for event_time.idle after that, an idle split goes only as far
// as the others were that long ago. With on_silence: wait it always does, and follows only its own source.

// idleTarget returns the watermark that an idle split follows.
func (sp *splitProgress) idleTarget(now time.Time) int64 {
	sp.aligner.mu.Lock()
	defer sp.aligner.mu.Unlock()
	s := sp.source
	if s.waits || !s.silent() {
		return s.behind(&s.splitSet, now)
	}
	target := columnar.MinTime
	for _, g := range s.groups {
		if g.silent() {
			target = max(target, g.target())
		} else {
			target = max(target, s.behind(&g.splitSet, now))
		}
	}
	return target
}

// take returns how far an idle split goes now towards its idleTarget of a step ago. A silent source advances with all its
// splits or with none. Otherwise a row between their steps could be late for a result that nothing has closed.
func (sp *splitProgress) take(target int64, now time.Time) int64 {
	sp.aligner.mu.Lock()
	defer sp.aligner.mu.Unlock()
	s := sp.source
	if !s.silent() {
		return min(target, s.behind(&s.splitSet, now))
	}
	s.taken.Store(max(s.taken.Load(), target))
	return target
}

// behind returns how far an idle split of the source may follow the rows of some splits.
func (s *timeSource) behind(others *splitSet, now time.Time) int64 {
	if s.waits || now.Sub(others.resumed) < s.idle {
		return min(others.leastActive(), others.history.at(now.Add(-s.idle)))
	}
	return others.leastActive()
}

// highest returns the highest watermark of the split's source. It accepts a nil receiver.
func (sp *splitProgress) highest() int64 {
	if sp == nil {
		return columnar.MinTime
	}
	sp.aligner.mu.Lock()
	defer sp.aligner.mu.Unlock()
	return sp.source.highest
}

// highestBefore returns the highest watermark that the split's source had event_time.idle ago.
func (sp *splitProgress) highestBefore(now time.Time) int64 {
	sp.aligner.mu.Lock()
	defer sp.aligner.mu.Unlock()
	return sp.source.history.at(now.Add(-sp.source.idle))
}

// change is splitSet.note for a source and its groups. It starts and stops their clocks.
func (s *timeSource) change(woken int, watermark int64) {
	s.note(woken, watermark)
	if s.table {
		return
	}
	if !s.silent() {
		s.requested = columnar.MinTime
	}
	for _, g := range s.groups {
		g.note(woken, watermark)
		if !g.silent() {
			g.clock.since = time.Time{}
		} else if g.clock.since.IsZero() {
			g.clock.read(time.Now(), g.highest)
		}
	}
}

// target returns the watermark that the splits of a silent group follow.
func (g *timeGroup) target() int64 {
	target := g.highest
	for _, s := range g.sources {
		target = max(target, s.requested)
	}
	return target
}

// silenceClock is the event time of a group while none of its splits is active.
type silenceClock struct {
	since time.Time // zero while it stands
	base  int64     // its time then

	last  eventtime.Clock // also of an earlier execution or run
	known bool            // last is set, and no row has followed
}

// read returns the time up to which results are due, given the group's highest watermark. It moves in whole seconds,
// because each step can cost a commit. It is ahead by the idleStep in which the splits notice a request.
func (c *silenceClock) read(now time.Time, highest int64) int64 {
	if highest == columnar.MinTime {
		return highest
	}
	after := func(d time.Duration) int64 { return eventtime.Add(c.base, max(0, d.Microseconds())) }
	switch {
	case c.since.IsZero() && c.known && c.last.From <= highest && highest <= c.last.To:
		c.since, c.base = now, max(highest, c.last.Time)
	case c.since.IsZero() || highest > after(now.Sub(c.since)+idleStep):
		c.since, c.base = now, highest
		c.last = eventtime.Clock{From: highest, To: highest}
	}
	c.last.Time, c.last.To = after(now.Sub(c.since)), max(c.last.To, highest)
	c.known = true
	return after((now.Sub(c.since) + idleStep).Truncate(time.Second))
}

// clock returns the time of a source that follows one, or else MinTime.
func (s *timeSource) clock(now time.Time) int64 {
	t := columnar.MinTime
	for _, g := range s.groups {
		if !s.waits && g.silent() {
			t = max(t, g.clock.read(now, g.target()))
		}
	}
	return t
}

// clockAt returns the watermark that an operator would have if its silent sources went as far as their clocks, or
// MinTime if none is silent. delays is its plan.Plan.WatermarkDelays.
func (a *aligner) clockAt(delays map[*dsl.Node]int64, now time.Time) int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	least, runs := columnar.MaxTime, false
	for n, delay := range delays {
		s := a.sources[n]
		if n.Source.Bounded && s.silent() { // it has ended, and holds nothing back
			continue
		}
		t := s.clock(now)
		if t == columnar.MinTime {
			t = s.highest
		} else {
			runs = true
		}
		least = min(least, eventtime.Sub(t, delay))
	}
	if !runs {
		return columnar.MinTime
	}
	return least
}

// highestAt returns the watermark that an operator would have from its foremost source alone.
func (a *aligner) highestAt(delays map[*dsl.Node]int64) int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	highest := columnar.MinTime
	for n, delay := range delays {
		highest = max(highest, eventtime.Sub(a.sources[n].highest, delay))
	}
	return highest
}

// activeAt returns the watermark that an operator would have from its active splits alone.
func (a *aligner) activeAt(delays map[*dsl.Node]int64) int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	least := columnar.MaxTime
	for n, delay := range delays {
		least = min(least, eventtime.Sub(a.sources[n].leastActive(), delay))
	}
	return least
}

// request makes an operator's silent sources advance until it has a watermark.
func (a *aligner) request(delays map[*dsl.Node]int64, watermark int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for n, delay := range delays {
		if s := a.sources[n]; watermark != columnar.MinTime && !s.waits && !n.Source.Bounded && s.silent() {
			s.requested = max(s.requested, eventtime.Add(watermark, delay))
		}
	}
}

// requestedOf returns the Times that pass this shard's request to a source's splits in the others, which follow the
// highest watermark that they hear of.
func (a *aligner) requestedOf(source *dsl.Node) exchange.Times {
	a.mu.Lock()
	defer a.mu.Unlock()
	t := exchange.NoTimes
	if s := a.sources[source]; s != nil {
		t.Highest = s.requested
	}
	return t
}

// clocks returns the readings from which a later run continues.
func (a *aligner) clocks(now time.Time) map[string]eventtime.Clock {
	a.mu.Lock()
	defer a.mu.Unlock()
	clocks := map[string]eventtime.Clock{}
	for _, s := range a.sources {
		s.clock(now)
		for _, g := range s.groups {
			if !s.waits && g.clock.known {
				clocks[g.name] = g.clock.last
			}
		}
	}
	return clocks
}
