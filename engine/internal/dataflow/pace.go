package dataflow

import (
	"context"
	"slices"

	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/operators/columnar"
)

// Windows close when the slowest split has passed them, so what other splits read ahead of it
// piles up in state. Reading in lockstep would avoid that, but read daily files one at a time.
// So splits run freely while state is small, and then give way in steps:
//
//  1. Above a quarter of state_memory, a split stays within a batch of those with a backlog.
//  2. Above half of it, splits that have ended give up their hold; see lane.endedTarget.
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
func (l *lane) enter(watermark int64) bool {
	if l == nil {
		return true
	}
	p := l.pacer
	p.mu.Lock()
	defer p.mu.Unlock()
	l.set(laneBehind, watermark)
	p.waiting = append(p.waiting, l)
	p.admit()
	select {
	case <-l.turn:
		return true
	default:
		return false
	}
}

// await waits for the turn that enter has asked for. It returns false if ctx ends first.
func (l *lane) await(ctx context.Context) bool {
	select {
	case <-l.turn:
		return true
	case <-ctx.Done():
		return l.withdraw()
	}
}

// withdraw stops waiting for the turn. It returns true if that has come meanwhile.
func (l *lane) withdraw() bool {
	p := l.pacer
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.waiting, l); i >= 0 {
		p.waiting = slices.Delete(p.waiting, i, i+1)
		return false
	}
	<-l.turn
	return true
}

// leave returns the turn. The caller must then update the lane, which passes the turn on.
func (l *lane) leave() {
	if l == nil {
		return
	}
	l.pacer.mu.Lock()
	defer l.pacer.mu.Unlock()
	l.lead = l.watermark
	l.pacer.turns++
}

// admit gives free turns to the waiting splits that are not too far ahead.
func (p *pacer) admit() {
	if len(p.waiting) == 0 || p.turns == 0 {
		return
	}
	used, limit := p.memory()
	spilled := p.spilled.Load()
	pressure := spilled || used > limit/4
	free := !pressure && p.maxSkew == 0
	if !free {
		for _, g := range p.groups {
			if g.measure(used, p.queued.Load(), limit); spilled {
				g.stalled = columnar.MaxTime
			}
		}
	}
	p.waiting = slices.DeleteFunc(p.waiting, func(l *lane) bool {
		if p.turns == 0 || !free && l.ahead(pressure) {
			return false
		}
		p.turns--
		l.turn <- struct{}{}
		return true
	})
}

// measure updates the group's laggards.
func (g *timeGroup) measure(used, queued, limit int64) {
	g.behind = leastOf(g.lanes, func(l *lane) bool { return l.status == laneBehind })
	g.skew = min(leastOf(g.lanes, (*lane).limitsSkew), g.elsewhere.Skew)
	if least := leastOf(g.lanes, func(l *lane) bool { return l.status != laneReleased }); least > g.least {
		g.least, g.baseline = least, used
	}
	g.baseline = min(g.baseline, used)
	expected := used + queuedWeight*queued
	grown := expected-g.baseline > (limit-g.baseline)/2
	full, unended := grown || expected > limit/4*3, g.unended()
	g.stalled = leastOf(g.lanes, func(l *lane) bool {
		return grown && l.mayIdle && (l.status == laneQuiet || l.status == laneIdle) || full && l.status == laneEnded && l.watermark < unended
	})
}

// limitsSkew reports whether options.max_skew makes other splits wait for this one.
func (l *lane) limitsSkew() bool {
	return l.status == laneBehind || l.status == laneQuiet && !l.table && l.watermark != columnar.MinTime
}

// queuedWeight estimates the bytes of state that a byte in the inboxes becomes if all keys are new.
const queuedWeight = 2

// unended returns the lowest watermark of the streams that are still being read, or MaxTime.
func (g *timeGroup) unended() int64 {
	return leastOf(g.lanes, func(l *lane) bool { return !l.table && l.status != laneEnded && l.status != laneReleased })
}

// ahead reports whether the split must wait.
func (l *lane) ahead(pressure bool) bool {
	lead := min(l.lead, l.watermark)
	return slices.ContainsFunc(l.groups, func(g *timeGroup) bool {
		return pressure && lead > min(g.behind, g.stalled) || l.pacer.maxSkew > 0 && l.watermark > eventtime.Add(g.skew, l.pacer.maxSkew)
	})
}

// endedTarget returns the watermark to which a split that has ended must advance, or MinTime.
//
// Such a split holds windows open, because its file may grow before the next run. If memory is
// short it follows the splits that are still being read or, once all have ended, those that had new
// rows. What is later appended behind that watermark is late.
func (l *lane) endedTarget() int64 {
	if l == nil {
		return columnar.MinTime
	}
	l.pacer.mu.Lock()
	defer l.pacer.mu.Unlock()
	target := columnar.MinTime
	if used, limit := l.pacer.memory(); used <= limit/2 || l.status != laneEnded {
		return target
	}
	for _, g := range l.groups {
		least := g.unended()
		if least == columnar.MaxTime {
			least = leastOf(g.lanes, func(l *lane) bool { return !l.table && l.lead != columnar.MaxTime })
		}
		if least != columnar.MaxTime {
			target = max(target, least)
		}
	}
	return target
}
