package upgrade

import (
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

// An idle split and a joined table follow the watermarks of other splits. So a split that keeps its position may owe its
// watermark to the very rows that a rewind reads again. If one of those rows was misdated, that watermark would make
// all later rows late, or hide all later changes of the table. A rewind therefore lowers it, and the backfill raises it
// again as far as the split's own rows do.

// followedLimit returns the highest watermark that a source's splits may keep. That is the highest watermark to which
// the rewind sets back a stream that the source meets in an operator, or MaxTime if it sets back no such stream.
func (r *rewind) followedLimit(n *dsl.Node) int64 {
	t := n.EventTime
	follows := r.plan.JoinsByTime(n) || !r.plan.Tables[n] && t != nil && t.Idle > 0
	if !follows || t != nil && t.Arrival || n.Source.Bounded || r.atPoint() && r.plan.SourceTopics(n) != "" { // a point has the watermarks of partitions
		return columnar.MaxTime
	}
	met := map[*dsl.Node]bool{n: true}
	for _, f := range r.plan.Stages {
		if sources := plan.SourcesOf(f.Head); slices.Contains(sources, n) {
			for _, source := range sources {
				met[source] = true
			}
		}
	}
	limit, found := columnar.MinTime, false
	for _, c := range r.positions {
		if c.setsWatermarkBack() && met[c.source] && !r.plan.Tables[c.source] {
			limit, found = max(limit, c.to.Watermark), true
		}
	}
	switch {
	case !found:
		return columnar.MaxTime
	case r.plan.HasSnapshot(n):
		return max(limit, operator.SinceEver)
	}
	return limit
}

func (c *targetPosition) setsWatermarkBack() bool {
	return c.moves() && c.to.Watermark < c.was.Watermark
}

// lowerWatermarks applies followedLimit to the target positions. The backfill applies it to the other splits.
func (r *rewind) lowerWatermarks() {
	for _, f := range r.plan.Sources {
		limit := r.followedLimit(f.Head)
		for _, c := range r.positionsOf(f.Head) {
			if !c.setsWatermarkBack() {
				c.to.Watermark = min(c.to.Watermark, limit)
			}
		}
	}
}

// lowerEnds applies followedLimit to the splits of a backfill that have no target position. It returns their reports.
func (r *rewind) lowerEnds(b *backfill) map[committed.SplitKey]dataflow.SplitReport {
	lowered := map[committed.SplitKey]dataflow.SplitReport{}
	for _, f := range r.plan.Sources {
		n, limit := f.Head, r.followedLimit(f.Head)
		for split := range r.last.Positions.Of(n.Name) {
			key := committed.SplitKey{Source: n.Name, Split: split}
			if end, ok := b.ends[key]; ok && r.positions[key] == nil && end.Watermark > limit {
				end.Watermark = limit
				b.ends[key] = end
				was := r.last.Positions.At(n, split)
				lowered[key] = dataflow.SplitReport{
					Node: n, Split: connectors.Split{ID: split}, Position: was.Position, Watermark: limit, Superseded: was.Superseded, Finished: was.Finished,
				}
			}
		}
	}
	return lowered
}

// addLowered adds the reports of lowerEnds, with the watermarks that the backfill has reached. A renewed position stays.
func (r *renewal) addLowered(lowered map[committed.SplitKey]dataflow.SplitReport, backfill *committed.Epoch) {
	for key, report := range lowered {
		if renewed, ok := r.positions[key]; ok {
			report.Position = renewed.Position
		}
		report.Watermark = max(report.Watermark, backfill.Positions.At(report.Node, key.Split).WatermarkOrMin())
		r.positions[key] = report
	}
}
