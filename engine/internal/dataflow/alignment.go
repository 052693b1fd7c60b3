package dataflow

import (
	"context"
	"slices"

	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

// Windows close when the slowest split has passed them, so what other splits read ahead of it
// piles up in state. Reading in lockstep would avoid that, but read daily files one at a time.
// So splits run freely while state is small, and then give way in steps:
//
//  1. Above a quarter of state_memory, a split stays within a batch of those with a backlog.
//  2. Above half of it, splits that have ended give up their hold; see splitProgress.endedTarget.
//  3. Once half of the free memory has gone since windows could last close, a split also waits
//     for those that have caught up or ended, until they are idle or follow. For those that have
//     ended, which follow at the next barrier, it always waits above three quarters.
//
// Rule 3 is there to keep state in memory. Once state spills, memory stays full and the rule would slow
// every split to the pace of idle ones. From then on it is off, and rule 1 always applies.
//
// A split waits only for lower watermarks, so there is no cycle. It waits after a read, because
// only a row shows where a new split stands, and it needs one of a few turns to deliver: a
// thousand splits that all find state small must not all add a batch.

// laggards holds a group's lowest watermarks, by the rule that waits for them.
type laggards struct {
	behind  int64 // rule 1
	stalled int64 // rule 3; MaxTime while it does not apply
	skew    int64 // options.max_skew

	least    int64 // of all splits that hold windows open
	baseline int64 // the least memory in use since least has risen
}

// enter asks for a turn to deliver a batch, and reports whether it got one at once. Otherwise the
// caller must await it. watermark is the split's, before the batch.
func (sp *splitProgress) enter(watermark int64) bool {
	if sp == nil {
		return true
	}
	a := sp.aligner
	a.mu.Lock()
	defer a.mu.Unlock()
	sp.set(splitBehind, watermark)
	for _, g := range sp.source.groups {
		g.clock.known = g.clock.known && sp.table // a row of a stream ends the silence
	}
	a.waiting = append(a.waiting, sp)
	a.admit()
	return wait.Ready(sp.turn)
}

// await waits for the turn that enter has asked for. It returns false if ctx ends first.
func (sp *splitProgress) await(ctx context.Context) bool {
	select {
	case <-sp.turn:
		return true
	case <-ctx.Done():
		return sp.withdraw()
	}
}

// withdraw stops waiting for the turn. It returns true if that has come meanwhile.
func (sp *splitProgress) withdraw() bool {
	a := sp.aligner
	a.mu.Lock()
	defer a.mu.Unlock()
	if i := slices.Index(a.waiting, sp); i >= 0 {
		a.waiting = slices.Delete(a.waiting, i, i+1)
		return false
	}
	<-sp.turn
	return true
}

// leave returns the turn. The caller must then update the split's progress, which passes the turn on.
func (sp *splitProgress) leave() {
	if sp == nil {
		return
	}
	sp.aligner.mu.Lock()
	defer sp.aligner.mu.Unlock()
	sp.lead = sp.watermark
	sp.aligner.turns++
}

// aligning reports whether splits that are ahead must give way now.
func (sp *splitProgress) aligning() bool {
	return sp != nil && (sp.aligner.maxSkew > 0 || sp.aligner.underPressure(sp.aligner.memory()))
}

// memory returns the bytes that state uses, and the limit from which the rules' thresholds derive. A budget above
// options.state_memory does not raise them: reading ahead would fill it, and rule 2 would make results depend on
// the machine.
func (a *aligner) memory() (used, limit int64) {
	used, limit = a.budget()
	return used, min(limit, a.option)
}

// outgrowsOption reports whether state in a larger budget has passed the size at which it would spill from a
// budget of options.state_memory. The rules then treat it as spilled.
func outgrowsOption(state State, option int64) bool {
	used, limit := state.Memory()
	return limit > option && used > option/5*4
}

func (a *aligner) underPressure(used, limit int64) bool { return a.spilled.Load() || used > limit/4 }

// admit gives free turns to the waiting splits that are not too far ahead.
func (a *aligner) admit() {
	if len(a.waiting) == 0 || a.turns == 0 {
		return
	}
	used, limit := a.memory()
	spilled := a.spilled.Load()
	pressure := a.underPressure(used, limit)
	free := !pressure && a.maxSkew == 0
	if !free {
		for _, g := range a.groups {
			g.measure(used, a.queued.Load(), limit)
			if spilled {
				g.stalled = columnar.MaxTime
			}
		}
	}
	a.waiting = slices.DeleteFunc(a.waiting, func(sp *splitProgress) bool {
		if a.turns == 0 || !free && sp.ahead(pressure) {
			return false
		}
		a.turns--
		sp.turn <- struct{}{}
		return true
	})
}

// measure updates the group's laggards.
func (g *timeGroup) measure(used, queued, limit int64) {
	g.behind = leastOf(g.tracked, func(sp *splitProgress) bool { return sp.status == splitBehind })
	g.skew = min(leastOf(g.tracked, (*splitProgress).limitsSkew), g.elsewhere.Skew)
	if least := leastOf(g.tracked, func(sp *splitProgress) bool { return sp.status != splitReleased }); least > g.least {
		g.least, g.baseline = least, used
	}
	g.baseline = min(g.baseline, used)
	expected := used + queuedWeight*queued
	grown := expected-g.baseline > (limit-g.baseline)/2
	full, unended := grown || expected > limit/4*3, g.unended()
	g.stalled = leastOf(g.tracked, func(sp *splitProgress) bool {
		return grown && sp.source.idle > 0 && (sp.status == splitQuiet || sp.status == splitIdle) || full && sp.status == splitEnded && sp.watermark < unended
	})
}

// limitsSkew reports whether options.max_skew makes other splits wait for this one.
func (sp *splitProgress) limitsSkew() bool {
	return sp.status == splitBehind || sp.status == splitQuiet && !sp.table && sp.watermark != columnar.MinTime
}

// queuedWeight estimates the bytes of state that a byte in the inboxes becomes if all keys are new.
const queuedWeight = 2

// unended returns the lowest watermark of the streams that are still being read, or MaxTime.
func (g *timeGroup) unended() int64 {
	return leastOf(g.tracked, func(sp *splitProgress) bool {
		return !sp.table && sp.status != splitEnded && sp.status != splitReleased
	})
}

// ahead reports whether the split must wait.
func (sp *splitProgress) ahead(pressure bool) bool {
	lead := min(sp.lead, sp.watermark)
	return slices.ContainsFunc(sp.source.groups, func(g *timeGroup) bool {
		return pressure && lead > min(g.behind, g.stalled) || sp.aligner.maxSkew > 0 && sp.watermark > eventtime.Add(g.skew, sp.aligner.maxSkew)
	})
}

// endedTarget returns the watermark to which a split that has ended must advance, or MinTime.
//
// Such a split holds windows open, because its file may grow before the next run. If memory is
// short it follows the splits that are still being read or, once all have ended, those that had new
// rows. What is later appended behind that watermark is late.
func (sp *splitProgress) endedTarget() int64 {
	if sp == nil {
		return columnar.MinTime
	}
	sp.aligner.mu.Lock()
	defer sp.aligner.mu.Unlock()
	target := columnar.MinTime
	if used, limit := sp.aligner.memory(); used <= limit/2 || sp.status != splitEnded {
		return target
	}
	for _, g := range sp.source.groups {
		least := g.unended()
		if least == columnar.MaxTime {
			least = leastOf(g.tracked, func(sp *splitProgress) bool { return !sp.table && sp.lead != columnar.MaxTime })
		}
		if least != columnar.MaxTime {
			target = max(target, least)
		}
	}
	return target
}
