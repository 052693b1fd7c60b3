package eventtime

import (
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

// IdleTarget returns the watermark that an idle split follows.
//
// Silence can mean that nothing has happened, or that the rows are delayed. Whatever an idle split adds to its
// watermark makes delayed rows late, so it adds only what results need. It follows
//
//  1. the active splits of its source, if there are any;
//  2. otherwise, for each operator that it feeds, the operator's active inputs;
//  3. if those inputs are all idle too, the highest of their watermarks. A clock then runs from there. When the clock has
//     passed a waiting result, the operator's task requests that result's watermark; see sources_clock.go.
//
// When input resumes, its splits do so in any order. So for event_time.idle after that, an idle split goes only as far
// as the other splits were that long ago. With on_silence: wait it always does, and follows only its own source.
func (all *Sources) IdleTarget(p *Progress, now time.Time) (target Target) {
	s := p.source
	if s.waits || !s.silent() {
		return Target{s.mayFollow(&s.splitSet, now), OtherSplits}
	}
	for _, g := range s.groups {
		if g.silent() {
			target = target.higher(g.silentTarget(s))
		} else {
			target = target.higher(Target{s.mayFollow(&g.splitSet, now), OtherInputs})
		}
	}
	return target
}

// silentTarget returns the watermark that a source of a silent group follows.
func (g *group) silentTarget(s *source) Target {
	switch watermark := g.highestOrRequested(); {
	case watermark > g.highest:
		return Target{watermark, SilenceClock}
	case watermark > s.highest:
		return Target{watermark, OtherInputs}
	default:
		return Target{watermark, OtherSplits}
	}
}

// claimIdleAdvance records that a split of the source goes to a target. A silent source advances with all its splits or
// with none, since a row between their steps could be late for a result that nothing has closed. The same holds for the
// sources of a silent group. So the advance is claimed for them all, and Sources.BeginRead makes their splits catch up.
func (s *source) claimIdleAdvance(target Target) {
	if !s.silent() {
		return
	}
	s.claimed = s.claimed.higher(target)
	for _, g := range s.groups {
		for _, other := range g.sources {
			if g.silent() && !other.waits && !other.table && !other.bounded {
				other.claimed = other.claimed.higher(g.silentTarget(other).lower(target))
			}
		}
	}
}

// mayFollow returns how far an idle split of the source may follow the rows of some splits.
func (s *source) mayFollow(others *splitSet, now time.Time) int64 {
	if s.waits || now.Sub(others.resumed) < s.idle {
		return min(others.leastActive(), others.history.at(now.Add(-s.idle)))
	}
	return others.leastActive()
}

// highestBefore returns the highest watermark that the source had event_time.idle ago.
func (s *source) highestBefore(now time.Time) int64 { return s.history.at(now.Add(-s.idle)) }

// change records a change of a split in its source and its groups, and starts or stops the groups' clocks. woken is the
// change in the number of active splits.
func (s *source) change(woken int, watermark int64, now time.Time) {
	s.record(woken, watermark, now)
	if s.table {
		return
	}
	if !s.silent() {
		s.requested = columnar.MinTime
	}
	for _, g := range s.groups {
		g.record(woken, watermark, now)
		if !g.silent() {
			g.clock.since = time.Time{}
		} else if g.clock.since.IsZero() {
			g.clock.read(now, g.highest)
		}
	}
}
