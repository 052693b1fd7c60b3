package exchange

import (
	"slices"

	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// This is the only place that decides lateness. A row with event time t must pass two rules:
//
//  1. At the first operator with Timing, W < FirstEnd(t) + Lateness, where W is its split's watermark before the
//     row. A stage's watermark never exceeds W, so the row reaches the operator in time under any interleaving.
//  2. At every such operator, Floor < FirstEnd(t). A watermark falls if a new file begins without one, and means
//     less once lateness is raised or an operator is put in front. What was closed by then has no state left.
//
// While the splits and the pipeline are the same as when Exchange.Floor was set, the first rule implies the second. So
// results then do not depend on when an execution begins.

// LateFunc receives the rows of an input that are not sent because they are late. final lists, in the same order, the
// rows that are late only because of Exchange.Floor. b.Before holds the floor for those rows.
type LateFunc func(input int, b *columnar.Batch, rows, final []int32) error

// IsLate reports whether a row of an event time is late behind a watermark.
func IsLate(timing *operators.Timing, eventTime, watermark int64) bool {
	return watermark >= eventtime.Add(timing.FirstEnd(eventTime), timing.Lateness)
}

// IsFinal reports whether a row with this event time belongs to a result that was final when the execution began. A
// window that has been widened since then reaches across Floor, and accepts all its rows.
func (x *Exchange) IsFinal(eventTime int64) bool {
	return eventTime < x.Floor && x.node.Op.Timing.FirstEnd(eventTime) <= x.Floor
}

// divertLate sends late rows to s.late and returns the others.
func (in *Input) divertLate(b *columnar.Batch) (*columnar.Batch, error) {
	s := in.s
	timing := s.Node.Op.Timing
	if timing == nil || b.EventTime == nil || in.changes {
		return b, nil
	}
	decides := s.Node.DecidesLate && b.Before != nil
	if (!decides || inOrder(b)) && !anyBefore(b, s.to.Floor) {
		return b, nil
	}
	s.keep = s.keep[:0]
	s.drop = s.drop[:0]
	s.final = s.final[:0]
	for i := range b.Selected() {
		// FirstEnd(t) > t, so comparing the times first spares most rows the division in FirstEnd.
		switch t := b.EventTime[i]; {
		case decides && b.Before[i] > t && IsLate(timing, t, b.Before[i]):
			s.drop = append(s.drop, i)
		case s.to.IsFinal(t):
			s.drop, s.final = append(s.drop, i), append(s.final, i)
		default:
			s.keep = append(s.keep, i)
		}
	}
	if len(s.drop) == 0 {
		return b, nil
	}
	s.to.stats.Late.Add(int64(len(s.drop)))
	if err := s.late(in.index, s.withFloor(b), s.drop, s.final); err != nil {
		return nil, err
	}
	return b.Select(s.keep), nil
}

// withFloor returns b with the floor as the watermark of the rows in s.final.
func (s *Sender) withFloor(b *columnar.Batch) *columnar.Batch {
	if len(s.final) == 0 {
		return b
	}
	s.times = slices.Grow(s.times[:0], b.Rows)[:b.Rows]
	copy(s.times, b.Before)
	for _, i := range s.final {
		s.times[i] = s.to.Floor
	}
	c := *b
	c.Before = s.times
	return &c
}

// inOrder reports whether no row of b, selected or not, is older than its watermark.
func inOrder(b *columnar.Batch) bool {
	times := b.EventTime[:b.Rows]
	for i, before := range b.Before[:b.Rows] {
		if before > times[i] {
			return false
		}
	}
	return true
}

// anyBefore reports whether a row of b, selected or not, is older than floor.
func anyBefore(b *columnar.Batch, floor int64) bool {
	return floor != columnar.MinTime && slices.ContainsFunc(b.EventTime[:b.Rows], func(t int64) bool { return t < floor })
}
