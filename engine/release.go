package engine

import (
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// A split that has ended is released if the pipeline has unbounded sources: it sends MaxTime, so
// that it holds no window open, and commits the watermark of the other splits, up to which windows
// have closed. In a bounded pipeline it keeps its hold until the closing epoch, since a later run
// may resume there; see lane.endedTarget.

// advanceReleasedEvery is how often released splits commit watermarks: each costs a record, and
// there may be thousands.
const advanceReleasedEvery = 10 * time.Second

// advanceReleased raises the watermarks of released splits to where windows have closed. This is
// due before the run ends, and periodically in case it crashes.
func (p *Pipeline) advanceReleased(acks *barrierAcks, due bool) {
	if due {
		p.releasedAdvanced = time.Now()
	}
	least := map[*dsl.Node]int64{}
	for _, s := range acks.splits {
		group := p.plan.Groups[s.task.node]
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
		to, held := least[p.plan.Groups[s.task.node]]
		if !held {
			to = columnar.MinTime
			for node, closed := range acks.closed {
				if p.plan.Groups[node] == p.plan.Groups[s.task.node] {
					to = max(to, closed)
				}
			}
		}
		s.watermark = max(s.watermark, to)
	}
}
