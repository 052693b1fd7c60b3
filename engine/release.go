package engine

import (
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// While other splits are being read, a finished split with new rows holds windows open at its
// watermark, since a later run may resume there. It releases them if state grows large, if the
// pipeline has unbounded sources, or if it has not grown since the last run. A released split
// commits the watermark of the other splits, up to which windows have closed.

// underMemoryPressure reports whether finished splits should release their windows.
func (b *stateBackend) underMemoryPressure() bool {
	for _, k := range b.states {
		if used, limit := k.store.MemoryBytes(); used > limit/4 {
			return true
		}
	}
	return false
}

// releaseEndedSplits lets finished splits release their windows. One split per group always keeps
// its hold, because only the closing epoch may reach MaxTime.
func (p *Pipeline) releaseEndedSplits(g *generation, acks *barrierAcks) {
	pressure := p.backend.underMemoryPressure()
	holders := map[*dsl.Node]*splitReport{} // by group, the split that keeps its hold
	better := func(s, than *splitReport) bool {
		switch {
		case than == nil:
			return true
		case s.ended != than.ended:
			return than.ended
		case s.grown != than.grown:
			return s.grown
		}
		return s.watermark > than.watermark
	}
	for i := range acks.splits {
		s := &acks.splits[i]
		s.grown = s.rows > 0 || p.grown[s.key]
		if s.task.table != nil {
			continue // table splits are always releasable
		}
		if group := g.groups[s.task.node]; !s.released && better(s, holders[group]) {
			holders[group] = s
		}
	}
	for i := range acks.splits {
		s := &acks.splits[i]
		if s.ended && holders[g.groups[s.task.node]] != s && (pressure || !s.grown) {
			s.task.releasable.Store(true)
		}
	}
}

// advanceReleasedEvery is how often released splits commit watermarks: each costs a record, and
// there may be thousands.
const advanceReleasedEvery = 10 * time.Second

// advanceReleased raises the watermarks of released splits to where windows have closed. This is
// due before the run ends, and periodically in case it crashes.
func (p *Pipeline) advanceReleased(g *generation, acks *barrierAcks, due bool) {
	if due {
		p.releasedAdvanced = time.Now()
	}
	least := map[*dsl.Node]int64{}
	for _, s := range acks.splits {
		group := g.groups[s.task.node]
		if to, ok := least[group]; !s.released && s.task.table == nil && (!ok || s.watermark < to) {
			least[group] = s.watermark
		}
	}
	for i := range acks.splits {
		s := &acks.splits[i]
		if !s.released {
			continue
		}
		s.watermark = max(s.watermark, p.last.positions[s.key].watermarkOrMin())
		if !due {
			continue
		}
		to, held := least[g.groups[s.task.node]]
		if !held {
			to = columnar.MinTime
			for node, closed := range acks.closed {
				if g.groups[node] == g.groups[s.task.node] {
					to = max(to, closed)
				}
			}
		}
		s.watermark = max(s.watermark, to)
	}
}
