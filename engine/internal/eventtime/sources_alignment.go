package eventtime

import (
	"slices"
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

// Watermark alignment makes a split that is ahead wait. Windows close when the slowest split has passed them, so what
// other splits read ahead of it piles up in state. Reading in lockstep would avoid that, but would read daily files one at
// a time. So splits run freely while state is small, and then give way in steps:
//
//  1. Above a quarter of state_memory, a split stays within a batch of the splits with a backlog.
//  2. Above half of state_memory, splits that have ended stop holding windows open; see EndedTarget.
//  3. Once half of the free memory has gone since windows could last close, a split also waits for the splits that have
//     caught up or ended, until those follow it. Above three quarters it always waits for the ended splits, which follow
//     at the next barrier.
//  4. With options.max_skew, a split never gets further than that ahead of the active splits.
//
// Rule 3 keeps state in memory. Once state spills, memory stays full, and the rule would slow every split to the pace of
// the idle splits. From then on rule 3 is off, and rule 1 always applies.
//
// A split waits after a read, because only a row shows where a new split stands. It also needs one of a few turns to
// deliver the read: a thousand splits that all find state small must not all add a batch.

// queuedWeight estimates the bytes of state that a queued byte becomes if all keys are new.
const queuedWeight = 2

// Memory is the size of a shard's state, in bytes.
type Memory struct {
	Used, Budget int64
	Queued       int64 // rows on their way to the state
	Spilled      bool  // an epoch has left so much state that some is evicted
}

// laggards holds a group's lowest watermarks, by the rule that waits for them.
type laggards struct {
	behind  int64 // rule 1
	stalled int64 // rule 3; MaxTime while it does not apply
	skew    int64 // rule 4

	least    int64 // of all splits that hold windows open
	baseline int64 // the least memory in use since least has risen
}

// limit returns the size from which the rules' thresholds derive. A budget above options.state_memory does not raise
// it: reading ahead would fill that budget, and rule 2 would make results depend on the machine.
func (all *Sources) limit(m Memory) int64 { return min(m.Budget, all.stateMemory) }

func (all *Sources) underPressure(m Memory) bool { return m.Spilled || m.Used > all.limit(m)/4 }

// Aligns reports whether splits that are ahead must give way now.
func (all *Sources) Aligns(m Memory) bool { return all.maxSkew > 0 || all.underPressure(m) }

// AskForTurn queues a split that has a batch to deliver. watermark is the split's, before the batch. Call Admit afterwards.
func (all *Sources) AskForTurn(p *Progress, watermark int64, now time.Time) {
	p.set(Behind, watermark, now)
	for _, g := range p.source.groups {
		g.clock.known = g.clock.known && p.table // a row of a stream ends the silence
	}
	all.waiting = append(all.waiting, p)
}

// Withdraw takes a split out of the queue. It returns false if the split has got its turn meanwhile.
func (all *Sources) Withdraw(p *Progress) bool {
	i := slices.Index(all.waiting, p)
	if i >= 0 {
		all.waiting = slices.Delete(all.waiting, i, i+1)
	}
	return i >= 0
}

// EndTurn returns a split's turn. The caller must then Update the split.
func (all *Sources) EndTurn(p *Progress) {
	p.lead = p.watermark
	all.freeTurns++
}

// MayAdmit reports whether a split waits for a turn, and one is free.
func (all *Sources) MayAdmit() bool { return len(all.waiting) > 0 && all.freeTurns > 0 }

// Admit gives free turns to the waiting splits that are not too far ahead, and calls admitted for each.
func (all *Sources) Admit(m Memory, admitted func(*Progress)) {
	if !all.MayAdmit() {
		return
	}
	aligns, pressure := all.Aligns(m), all.underPressure(m)
	if aligns {
		for _, g := range all.groups {
			g.measure(m, all.limit(m))
		}
	}
	all.waiting = slices.DeleteFunc(all.waiting, func(p *Progress) bool {
		if all.freeTurns == 0 || aligns && all.isAhead(p, pressure) {
			return false
		}
		all.freeTurns--
		admitted(p)
		return true
	})
}

// measure updates the group's laggards.
func (g *group) measure(m Memory, limit int64) {
	g.behind = leastOf(g.tracked, func(p *Progress) bool { return p.state == Behind })
	g.skew = min(leastOf(g.tracked, (*Progress).limitsSkew), g.elsewhere.Skew)
	if least := leastOf(g.tracked, func(p *Progress) bool { return p.state != Released }); least > g.least {
		g.least, g.baseline = least, m.Used
	}
	g.baseline = min(g.baseline, m.Used)
	if m.Spilled {
		g.stalled = columnar.MaxTime
		return
	}
	expected := m.Used + queuedWeight*m.Queued
	grown := expected-g.baseline > (limit-g.baseline)/2
	full, unended := grown || expected > limit/4*3, g.leastUnended()
	g.stalled = leastOf(g.tracked, func(p *Progress) bool {
		return grown && p.followsSoon() || full && p.state == Ended && p.watermark < min(unended, p.source.followLimit())
	})
}

// followsSoon reports whether a split has caught up, and will follow the splits that wait for it. With on_silence: wait, an
// idle split trails the others by event_time.idle, so waiting for it would cost that time again and again.
func (p *Progress) followsSoon() bool {
	s := p.source
	return s.idle > 0 && p.watermark < s.followLimit() && (p.state == Quiet || p.state == Idle && !s.waits)
}

// followLimit returns how far the source's splits may follow others. With on_silence: wait they never pass the source's own rows.
func (s *source) followLimit() int64 {
	if s.waits {
		return s.highest
	}
	return columnar.MaxTime
}

// limitsSkew reports whether options.max_skew makes other splits wait for this split.
func (p *Progress) limitsSkew() bool {
	return p.state == Behind || p.state == Quiet && !p.table && p.watermark != columnar.MinTime
}

// leastUnended returns the lowest watermark of the streams that are still being read, or MaxTime.
func (g *group) leastUnended() int64 {
	return leastOf(g.tracked, func(p *Progress) bool { return !p.table && p.state != Ended && p.state != Released })
}

// isAhead reports whether a split must wait.
func (all *Sources) isAhead(p *Progress, pressure bool) bool {
	lead := min(p.lead, p.watermark)
	return slices.ContainsFunc(p.source.groups, func(g *group) bool {
		return pressure && lead > min(g.behind, g.stalled) || all.maxSkew > 0 && p.watermark > Add(g.skew, all.maxSkew)
	})
}

// EndedTarget returns the watermark to which a split that has ended must advance. p can be nil.
//
// Such a split holds windows open, because its file may grow before the next run. If memory is short it follows the splits
// that are still being read or, once all have ended, the splits that had new rows. Rows that are later appended behind that
// watermark are late, so with on_silence: wait it does not pass the rows of its own source.
func (all *Sources) EndedTarget(p *Progress, m Memory) (target Target) {
	if p == nil || m.Used <= all.limit(m)/2 || p.state != Ended {
		return target
	}
	for _, g := range p.source.groups {
		least := g.leastUnended()
		if least == columnar.MaxTime {
			least = leastOf(g.tracked, func(p *Progress) bool { return !p.table && p.lead != columnar.MaxTime })
		}
		if least != columnar.MaxTime {
			target = target.higher(Target{min(least, p.source.followLimit()), MemoryPressure})
		}
	}
	return target
}
