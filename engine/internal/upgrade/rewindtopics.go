package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// topicPlan holds the partitions of a source that the pipeline has read.
type topicPlan struct {
	partitions []*partitionTarget
	// The pipeline is older than the record of origins, so it is unknown where it began, or its snapshot ended.
	unknownStart, unknownSnapshot bool
}

// partitionTarget holds the offsets of a partition's target position.
type partitionTarget struct {
	*targetPosition
	tp       client.TopicPartition
	first    int64 // that the pipeline has read
	logStart int64
	at       int64 // the first that is read again
	end      int64 // the committed one
}

// positionTopic positions each partition at its first record of the time, within what the pipeline has read.
func (r *rewind) positionTopic(ctx context.Context, s *sourcePlan) error {
	t, n := &topicPlan{}, s.node
	if _, ok := r.sources[n].(connectors.Replayer); !ok {
		r.refuse(n, "it cannot be read again; move its offsets with `millrace group seek`")
		return nil
	}
	for _, split := range s.splits {
		was := r.last.Position(n, split.ID)
		if end, read := was.Offset(); read {
			tp := client.TopicPartition{Topic: r.plan.SourceTopic(n), Partition: split.Partition}
			t.partitions = append(t.partitions, &partitionTarget{targetPosition: &targetPosition{source: n, split: split, was: was}, tp: tp, end: end})
		}
	}
	starts, err := r.offsetsAt(ctx, t, columnar.MinTime)
	if err != nil {
		return err
	}
	timed, err := r.offsetsAt(ctx, t, r.to)
	if err != nil {
		return err
	}
	var moves []string
	for _, p := range t.partitions {
		p.logStart, p.at = starts[p.tp], timed[p.tp]
		if err := r.positionPartition(ctx, t, p); err != nil {
			return err
		}
		r.positions[p.key()] = p.targetPosition
		if p.at < p.end {
			s.effect.Rows += p.end - p.at
			moves = append(moves, fmt.Sprintf("%s from offset %d to %d", p.tp, p.end, p.at))
		}
	}
	s.topic, s.effect.Effect = t, "it goes back in "+someOf(moves)
	if moves == nil {
		s.effect.Effect = "it keeps its position"
	}
	return nil
}

// offsetsAt returns each partition's first record with a timestamp at or after a time, or else its end.
func (r *rewind) offsetsAt(ctx context.Context, t *topicPlan, micros int64) (map[client.TopicPartition]int64, error) {
	var all []client.TopicPartition
	for _, p := range t.partitions {
		all = append(all, p.tp)
	}
	if micros > 0 {
		return r.shard.Client.FindTime(ctx, micros/1000, all...)
	}
	return r.shard.Client.ListOffsets(ctx, client.Earliest, all...)
}

// positionPartition completes a target position at p.at, which it moves behind the origin and a table's snapshot.
func (r *rewind) positionPartition(ctx context.Context, t *topicPlan, p *partitionTarget) (err error) {
	origin, recorded := r.last.Origin(p.tp)
	if beginner, ok := r.sources[p.source].(committed.Beginner); ok && !recorded {
		first, moves, err := beginner.Begin(ctx, p.split)
		if err != nil {
			return err
		}
		t.unknownStart = moves
		if !moves && first > p.logStart {
			origin.First = first
		}
	}
	p.first, p.at = origin.First, max(p.at, origin.First)
	switch {
	case !r.plan.HasSnapshot(p.source):
	case origin.Snapshot == nil:
		t.unknownSnapshot, p.at = true, p.end
	default:
		p.at, p.snapshot = max(p.at, *origin.Snapshot), committed.PositionOf(min(*origin.Snapshot, p.end))
	}
	p.at = min(p.at, p.end)
	p.to, p.skips = committed.SplitState{Known: true, Position: committed.PositionOf(p.at)}, p.at > p.first
	p.to.Watermark, err = r.leastWatermark(ctx, p)
	return err
}

// leastWatermark returns the watermark that a partition has at its target position even if no row of the
// backfill gives it one. A quiet partition would otherwise hold all windows open, and they would all be
// written again. The next row raises the watermark this far anyway, so no row is late because of it.
func (r *rewind) leastWatermark(ctx context.Context, p *partitionTarget) (int64, error) {
	n, reached := p.source, p.was.Watermark
	switch {
	case !p.moves() || n.EventTime != nil && n.EventTime.Arrival:
		return reached, nil
	case n.EventTime == nil && !n.RecordTimes || r.to == columnar.MinTime:
		if p.snapshot != nil {
			return min(reached, operators.SinceEver), nil
		}
		return columnar.MinTime, nil
	}
	next, err := r.nextEventTime(ctx, p.targetPosition)
	if n.EventTime != nil && !r.plan.Tables[n] {
		next = eventtime.Sub(next, n.EventTime.OutOfOrder.Microseconds())
	}
	return min(reached, next), err
}

// nextEventTime returns that of the first row that a partition reads again, or MaxTime.
func (r *rewind) nextEventTime(ctx context.Context, c *targetPosition) (int64, error) {
	reader, err := r.sources[c.source].(connectors.Replayer).Replay(ctx, c.split, c.to.Position, c.was.Position)
	if err != nil {
		return 0, err
	}
	defer reader.Close()
	return dataflow.NextEventTime(ctx, c.source, reader, r.to)
}

// planTopicBackfill decides where the backfill of each partition begins, and looks for missing records.
func (r *rewind) planTopicBackfill(ctx context.Context, s *sourcePlan, splits shard.Splits) error {
	t, need := s.topic, r.needOf(s.node, splits)
	since, err := r.offsetsAt(ctx, t, need.since)
	if err != nil {
		return err
	}
	var deleted, compacted []string
	for _, p := range t.partitions {
		from := min(max(since[p.tp], p.first), p.at)
		// Records before the log start may be of the time, unless an older one follows them.
		if p.first < p.logStart && since[p.tp] <= p.logStart && p.first < p.end && !(need.stateless && r.to == columnar.MinTime) {
			deleted = append(deleted, fmt.Sprintf("%s before offset %d", p.tp, p.logStart))
		}
		if p.first < min(p.logStart, p.end) {
			r.lacking[s.node] = true
		}
		p.from = committed.PositionOf(from)
		s.effect.Replayed += p.at - from
		if lost, err := r.lostToCompaction(ctx, p, need, from); err != nil {
			return err
		} else if lost {
			compacted = append(compacted, p.tp.String())
		}
	}
	if deleted != nil {
		r.gap(s, fmt.Sprintf("%s, and records are deleted (%s)", need.why, someOf(deleted)), need.remedy)
	}
	if compacted != nil {
		r.gap(s, fmt.Sprintf("compaction has removed records that it needs (%s)", someOf(compacted)), "")
	}
	if t.unknownStart {
		r.gap(s, "it began with `start: latest` at offsets that were not recorded, so it may gain earlier rows", "")
	}
	if t.unknownSnapshot {
		r.gap(s, "the end of its table's snapshot was not recorded, so rows would be joined with the table as it is now", "")
	}
	return nil
}

// lostToCompaction reports whether a partition lacks records from an offset on that make a difference. A table needs
// an older row only if a stream's rows must be joined with it again.
func (r *rewind) lostToCompaction(ctx context.Context, p *partitionTarget, need need, from int64) (bool, error) {
	if r.isTable(p.source) {
		if !r.plan.JoinsByTime(p.source) {
			return false, nil
		}
		ends, err := r.shard.Client.ListOffsets(ctx, client.HighWatermark, p.tp)
		if err != nil {
			return false, err
		}
		changed, err := r.offsetsAt(ctx, &topicPlan{partitions: []*partitionTarget{p}}, need.versionsSince)
		if err != nil || changed[p.tp] >= ends[p.tp] {
			return false, err
		}
	}
	return r.topics.Compacted(ctx, p.tp, max(from, p.logStart), p.end)
}

// someOf joins the first few of a list, which may name hundreds of partitions.
func someOf(parts []string) string {
	const shown = 8
	if len(parts) > shown {
		parts = append(slices.Clone(parts[:shown]), fmt.Sprintf("and %d more", len(parts)-shown))
	}
	return strings.Join(parts, ", ")
}
