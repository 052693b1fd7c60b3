package engine

import (
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// A split that has ended is released if the pipeline has unbounded sources: it sends MaxTime, so
// that it holds no window open, and commits the watermark of the other splits, up to which windows
// have closed. In a bounded pipeline it keeps its hold until the closing epoch, since a later run
// may resume there, or until memory is short.

// advanceReleasedEvery is how often released splits commit watermarks: each costs a record, and
// there may be thousands.
const advanceReleasedEvery = 10 * time.Second

// advanceReleased raises the watermarks of released splits to where windows have closed. This is
// due before the run ends, and periodically in case it crashes.
func (s *shard) advanceReleased(acks *barrierAcks, due bool) {
	if due {
		s.releasedAdvanced = time.Now()
	}
	least := map[*dsl.Node]int64{}
	for _, r := range acks.splits {
		group := s.plan.Groups[r.node]
		if to, ok := least[group]; r.holds && (!ok || r.watermark < to) {
			least[group] = r.watermark
		}
	}
	for i := range acks.splits {
		r := &acks.splits[i]
		if !r.released {
			continue
		}
		r.watermark = max(r.watermark, s.last.position(r.node, r.split.ID).watermarkOrMin())
		if !due {
			continue
		}
		to, held := least[s.plan.Groups[r.node]]
		if !held {
			to = columnar.MinTime
			for node, closed := range acks.closed {
				if s.plan.Groups[node] == s.plan.Groups[r.node] {
					to = max(to, closed)
				}
			}
		}
		r.watermark = max(r.watermark, to)
	}
}
