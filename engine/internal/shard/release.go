package shard

import (
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/dataflow"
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
func (s *Shard) advanceReleased(acks *dataflow.Acks, due bool) {
	if due {
		s.releasedAdvanced = time.Now()
	}
	least := map[*dsl.Node]int64{}
	for _, r := range acks.Splits {
		group := s.Plan.Groups[r.Node]
		if to, ok := least[group]; r.Holds && (!ok || r.Watermark < to) {
			least[group] = r.Watermark
		}
	}
	for i := range acks.Splits {
		r := &acks.Splits[i]
		if !r.Released {
			continue
		}
		r.Watermark = max(r.Watermark, s.Last.Position(r.Node, r.Split.ID).WatermarkOrMin())
		if !due {
			continue
		}
		to, held := least[s.Plan.Groups[r.Node]]
		if !held {
			to = columnar.MinTime
			for node, closed := range acks.Closed {
				if s.Plan.Groups[node] == s.Plan.Groups[r.Node] {
					to = max(to, closed)
				}
			}
		}
		r.Watermark = max(r.Watermark, to)
	}
}
