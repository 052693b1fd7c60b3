package upgrade

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators/columnar"
)

// rewoundPartition is a partition as it was before the rewind.
type rewoundPartition struct {
	partitionReplay
	source  *dsl.Node
	removed int64 // a bound of the event times in its holes, or MaxTime
}

// positionTopic moves each partition to its first record at or after the rewind's time, but not beyond what the
// pipeline has read.
func (r *rewind) positionTopic(ctx context.Context, s *sourcePlan) error {
	n := s.node
	if _, ok := r.sources[n].(connectors.Replayer); !ok {
		r.refuse(n, "it cannot be read again; move its offsets with `millrace group seek`")
		return nil
	}
	read, err := r.replays.of(ctx, n)
	if err != nil {
		return err
	}
	timed, err := r.offsetsAtTime(ctx, read.partitions)
	if err != nil {
		return fmt.Errorf("source %s: %w", n.Name, err)
	}
	var moves []string
	for _, p := range read.partitions {
		if r.atPoint() {
			timed[p.tp], _ = r.positionAtPoint(p.tp).Offset()
		}
		if r.chain != nil {
			r.checkChainInput(n, read, p)
			timed[p.tp] = max(timed[p.tp], p.logStart)
		}
		at, err := r.positionPartition(ctx, n, p, timed[p.tp])
		if err != nil {
			return fmt.Errorf("source %s: %w", n.Name, err)
		}
		if at < p.end {
			s.effect.Rows += p.end - at
			moves = append(moves, fmt.Sprintf("%s from offset %d to %d", p.tp, p.end, at))
		}
		r.checkReread(n, read, p, timed[p.tp])
		if p.holes.Possible || at < p.end && r.plan.NeedsReplacedRecords(n) {
			counted := p
			counted.end = min(p.end, r.firstOutdated(p.tp))
			r.rewound = append(r.rewound, rewoundPartition{counted, n, p.highestBefore(n, p.holes.End, &r.last.Positions)})
		}
		if c := p.compaction(n, r.plan.IsTableSource(n), &r.last.Positions); c != nil {
			r.compacted[p.tp.String()] = *c
		}
	}
	s.effect.Effect = "it goes back in " + someOf(moves)
	if moves == nil {
		s.effect.Effect = "it keeps its position"
	}
	return nil
}

// offsetsAtTime returns each partition's first record with a timestamp at or after the time, or else its end.
func (r *rewind) offsetsAtTime(ctx context.Context, partitions []partitionReplay) (map[client.TopicPartition]int64, error) {
	all, starts := []client.TopicPartition{}, map[client.TopicPartition]int64{}
	for _, p := range partitions {
		all, starts[p.tp] = append(all, p.tp), p.logStart
	}
	if r.to > 0 {
		return r.shard.Client.FindTime(ctx, r.to/1000, all...)
	}
	return starts, nil
}

// positionPartition adds a target position at the offset at. It first raises the offset to the partition's origin and
// to the end of a table's snapshot, and limits it to what was read. It returns the resulting offset.
func (r *rewind) positionPartition(ctx context.Context, n *dsl.Node, p partitionReplay, at int64) (_ int64, err error) {
	c := &targetPosition{source: n, split: p.split, was: r.last.Positions.At(n, p.split.ID)}
	at = max(at, p.origin)
	switch origin, _ := r.last.Positions.Origin(p.tp); {
	case !r.plan.HasSnapshot(n):
	case origin.Snapshot == nil:
		at, r.changed[n] = p.end, true
		r.requireAcceptGap(newGap(fmt.Sprintf("the end of the snapshot of source %s was not recorded", n.Name), columnar.MaxTime), "rows would be joined with its table as it is now")
	default:
		at, c.snapshot = max(at, *origin.Snapshot), committed.PositionOf(min(*origin.Snapshot, p.end))
	}
	at = min(at, p.end)
	c.to, c.skips = committed.SplitState{Known: true, Position: committed.PositionOf(at)}, at > p.origin
	c.repeatArrivals(p, at)
	switch {
	case r.atPoint():
		point := r.positionAtPoint(p.tp)
		c.to.Watermark, c.to.Hold = point.Watermark, point.Hold
		if c.snapshot != nil {
			c.to.Watermark = max(c.to.Watermark, min(c.was.Watermark, operator.SinceEver))
		}
	case r.chain != nil && c.snapshot == nil: // even a partition without records may have followed the upstream pipeline's watermark
		c.to.Watermark = columnar.MinTime
	default:
		c.to.Watermark, err = r.leastWatermark(ctx, c)
	}
	r.positions[c.key()] = c
	return at, err
}

// checkReread looks for missing records in the range of a stream that the workers read again. Even a pipeline without
// state could not write the results of those records again. timed is the partition's first record at or after the
// rewind's time.
func (r *rewind) checkReread(n *dsl.Node, read *replay, p partitionReplay, timed int64) {
	for _, g := range read.gaps {
		switch {
		case r.plan.IsTableSource(n):
		case g.byRetention: // deleted records may be later than the time, unless an older record remains
			if r.chain == nil && r.to != columnar.MinTime && p.trimmed() && timed <= p.logStart {
				r.requireAcceptGap(g, "it has no record from before that time")
			}
		case g.atOrigin && timed <= p.logStart, !g.atOrigin && p.holes.End > timed:
			r.requireAcceptGap(g, "")
		}
	}
}

// leastWatermark returns the watermark that a partition has at its target position even if no row of the
// backfill gives it one. A quiet partition would otherwise hold all windows open, and they would all be
// written again. The next row raises the watermark this far anyway, so no row is late because of it.
func (r *rewind) leastWatermark(ctx context.Context, p *targetPosition) (int64, error) {
	n, reached := p.source, p.was.Watermark
	switch {
	case p.arrivals != nil:
		return min(reached, p.nextArrival()), nil
	case !p.moves() || n.EventTime != nil && n.EventTime.Arrival:
		return reached, nil
	case n.EventTime == nil && !n.RecordTimes || r.to == columnar.MinTime:
		if p.snapshot != nil {
			return min(reached, operator.SinceEver), nil
		}
		return columnar.MinTime, nil
	}
	next, err := r.nextRow(ctx, p)
	return min(reached, next.Watermark), err
}

// nextRow describes the first row that a partition reads again.
func (r *rewind) nextRow(ctx context.Context, c *targetPosition) (dataflow.NextRow, error) {
	reader, err := r.sources[c.source].(connectors.Replayer).Replay(ctx, c.split, c.to.Position, c.was.Position)
	if err != nil {
		return dataflow.NextRow{}, err
	}
	defer reader.Close()
	return dataflow.PeekRow(ctx, r.plan, c.source, reader, r.to)
}
