package upgrade

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/operators/columnar"
)

// A topic keeps the results that a rewind writes again, so queries must leave them out. The epoch that moves the
// positions records a mark that describes these outdated records, and the workers publish the mark before they write
// any result; see outputs.Mark.
//
//  1. If all input is read again, all records so far are outdated.
//  2. If the watermark releases the sink's rows, the records of the times that the backfill has left open are outdated.
//  3. Otherwise nothing in a record shows which input it came from. The event time at the target positions
//     comes close, or else the time of writing, and the mark is inexact. That needs --accept-gap; see rewind_sinks_points.go.
//  4. Spared windows are not written again, so the mark begins after them.
//  5. If a single shard returns to a rewind point, the records after that point are outdated. If there were marks then,
//     and another kind of rewind may lie between, nothing tells which earlier records counted, and the mark is inexact.

// markSinks makes the epoch that ends the rewind record a mark for each topic that gets rows again. Call it after
// EndRewind, when the epoch has what the operators have emitted in the backfill.
func (r *rewind) markSinks(ctx context.Context) error {
	for _, n := range r.repeating {
		m, err := outputs.MarkEnd(ctx, r.shard.Client, n.Sink.Topic)
		repeats := false
		if m != nil && err == nil {
			repeats, err = r.narrow(ctx, n, m)
		}
		if err != nil {
			return fmt.Errorf("sink %s: find the results that are written again: %w", n.Name, err)
		}
		if repeats {
			r.last.Rewinds.Rewound(n, *m)
		}
	}
	return nil
}

// narrow limits a mark to the results that a sink gets again, and reports whether there can be any such results.
func (r *rewind) narrow(ctx context.Context, sink *dsl.Node, m *outputs.Mark) (repeats bool, err error) {
	writers := slices.DeleteFunc(slices.Clone(r.repeating), func(n *dsl.Node) bool { return n.Sink.Topic != sink.Sink.Topic })
	upstream := plan.UpstreamOf(r.plan.Graph, writers)
	if r.readsAllAgain(writers) {
		return true, nil
	}
	if r.atPoint() && len(r.chain.point) == 1 && sink.Table == nil {
		m.From = new(columnar.MinTime)
		m.Starts, err = r.endsAt(ctx, r.chain.point, sink.Sink.Topic, m)
		earlier := r.last.Rewinds.Marks[sink.Sink.Topic]
		if !r.chain.point[0].Marked { // all existing marks are newer than the point
			r.last.Rewinds.ForgetMarks(sink.Sink.Topic)
		} else {
			m.Inexact = m.FollowsRewind(earlier)
		}
		return len(earlier) > 0 || !slices.Equal(m.Starts, m.Offsets), err
	}
	var dating dsl.Dating
	if len(writers) == 1 {
		dating = sink.Dating
	}
	spared := r.sparedUntil(writers)
	if holder := dating.Holder; holder != nil && (len(r.gaps) == 0 || plan.Windowed(holder) && r.backfillPlan.spared[holder] != nil) {
		at, _ := r.last.Operators.EmittedBy(holder)
		// Beside an endless source the end of a file closes windows, and the backfill does not record which.
		m.Inexact = !r.plan.Graph.Bounded() && slices.ContainsFunc(upstream, func(n *dsl.Node) bool { return r.keepsPosition(n) && n.Source.Bounded })
		if m.Inexact && at == columnar.MinTime {
			at = r.to
		}
		if at = max(at, spared); at != columnar.MinTime {
			column, from, exact := dating.Bound(at)
			m.Column = column
			m.From = &from
			m.Inexact = m.Inexact || !exact
		}
		r.spareByStart(sink, m, r.backfillPlan.spared[holder], at)
		return true, nil
	}
	at, err := r.firstRepeated(ctx, upstream)
	switch at = max(at, spared); {
	case err != nil || at == columnar.MaxTime:
		return false, err
	case at != columnar.MinTime:
		if column, from, _ := dating.Bound(at); column != "" {
			m.Column, m.From = column, &from
		}
	}
	m.Inexact = true
	if m.From == nil && r.to != columnar.MinTime && !slices.ContainsFunc(upstream, plan.EmitsByWatermark) {
		m.From = &r.to // a result is not written before its input
	}
	return true, nil
}

// sparedUntil returns the event time before which the spared windows upstream of some sinks end, or MinTime.
func (r *rewind) sparedUntil(sinks []*dsl.Node) int64 {
	until := columnar.MinTime
	for n := range plan.Feeding(r.plan.Graph, sinks...) {
		if s := r.backfillPlan.spared[n]; s != nil && n.ByWindow == nil && n.Op.Timing.FirstStart != nil && s.Complete != columnar.MaxTime {
			until = max(until, min(afterWindowsOf(n.Op.Timing, s.Complete-1), s.Open))
		} else if s != nil {
			until = max(until, s.Before())
		}
	}
	return until
}

// spareByStart corrects a mark at an event time for sessions and cumulative windows, where the end of a window does
// not tell whether it is spared. It records a second mark for provisional windows, which are written again wherever
// they begin.
func (r *rewind) spareByStart(sink *dsl.Node, m *outputs.Mark, s *plan.Spared, at int64) {
	dating := sink.Dating
	switch timing := dating.Holder.Op.Timing; {
	case s == nil || timing.FirstStart != nil || s.Complete >= s.Open:
	case s.Complete >= at && dating.Start != "":
		m.Column, m.From = dating.Start, &s.Complete
		switch column, from, exact := dating.Bound(s.Open); {
		case !r.plan.Graph.Bounded():
		case exact:
			r.last.Rewinds.Rewound(sink, outputs.Mark{TopicID: m.TopicID, Offsets: m.Offsets, Column: column, From: &from})
		default:
			m.Inexact = true
		}
	case timing.Reach == 0 || s.Complete > eventtime.Sub(at, timing.Reach):
		m.Inexact = true
	}
}

// readsAllAgain reports whether the streams upstream of the given nodes begin again with the first row that they have
// ever read.
func (r *rewind) readsAllAgain(sinks []*dsl.Node) bool {
	for n := range plan.Feeding(r.plan.Graph, sinks...) {
		switch {
		case n == nil || n.Kind == dsl.Source && (r.plan.IsTableSource(n) || r.last.Positions.IsUnread(n) && r.positionsOf(n) == nil):
		case r.backfillPlan.spared[n] != nil || len(r.last.Provenance.FormerInputs(n)) > 0:
			return false
		case n.Kind == dsl.Source && (!r.hasAllInput(n) || r.keepsPosition(n) || slices.ContainsFunc(r.positionsOf(n), func(c *targetPosition) bool { return c.skips })):
			return false
		}
	}
	return true
}

// keepsPosition reports whether a node is a stream source that reads no topic, and that the rewind does not move.
func (r *rewind) keepsPosition(n *dsl.Node) bool {
	return n.Kind == dsl.Source && !r.plan.IsTableSource(n) && r.plan.SourceTopics(n) == "" && r.positionsOf(n) == nil
}

// firstRepeated estimates the earliest event time of the rows that the nodes emit again. It returns MinTime if that
// time is unknown, and MaxTime if there are no such rows.
func (r *rewind) firstRepeated(ctx context.Context, nodes []*dsl.Node) (int64, error) {
	first, held := columnar.MaxTime, columnar.MaxTime
	for _, n := range nodes {
		if plan.EmitsByWatermark(n) {
			at, _ := r.last.Operators.EmittedBy(n)
			held = min(held, at)
		}
		for _, c := range r.positionsOf(n) {
			if !c.moves() || r.plan.IsTableSource(n) {
				continue
			}
			if c.arrivals != nil {
				first = min(first, c.nextArrival())
				continue
			}
			if n.EventTime == nil || n.EventTime.Arrival || c.to.Position == nil {
				return columnar.MinTime, nil
			}
			next, err := r.nextRow(ctx, c)
			if err != nil {
				return 0, err
			}
			first = min(first, next.Reached)
		}
	}
	if len(r.gaps) > 0 && first != columnar.MaxTime { // the operators accept earlier rows, but may never get them
		return first, nil
	}
	return min(first, held), nil
}

func (r *rewind) positionsOf(source *dsl.Node) (of []*targetPosition) {
	for _, c := range r.positions {
		if c.source == source {
			of = append(of, c)
		}
	}
	return of
}
