package ask

import (
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/query/held"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// reachMicros is how far from 1970 a bound is sought: 1800 years, within which every time is a date.
const reachMicros = 1800 * 365 * 24 * 3600 * 1_000_000

// neededSpan returns the times of a sink outside of which the filters of g drop every row.
func (p *Plan) neededSpan(g *dsl.Graph) held.Span {
	column, timed := held.TimeColumn(p.topic.description)
	last := p.lastRowsIn(g)
	if !timed || last == nil {
		return held.AllTimes
	}
	test := droppedAfter(g, last)
	if test == nil {
		return held.AllTimes
	}
	dropped := func(low, high int64, nulls bool) bool {
		return test(func(name string) (int64, int64, bool, bool) { return low, high, nulls, name == column.Name })
	}
	reach := int64(reachMicros)
	if column.Type.Kind == columnar.Date {
		reach /= 1000
	}
	span := held.Span{
		Low:  firstKept(reach, func(t int64) bool { return dropped(math.MinInt64, t, false) }),
		High: ^firstKept(reach, func(t int64) bool { return dropped(^t, math.MaxInt64, false) }),
	}
	// A row that lacks its time because an earlier version wrote it changes the answer's types or notes.
	span.Nulls = !column.Type.Nullable || p.topic.versions != nil || !dropped(math.MinInt64, -reach, true) && !dropped(^-reach, math.MaxInt64, true)
	return span
}

// lastRowsIn returns the node that emits the last row of each of the input's keys, or nil if the query has no use for them.
func (p *Plan) lastRowsIn(g *dsl.Graph) *dsl.Node {
	for _, name := range []string{p.stepPrefix() + question.LatestStep, p.name + ".table", p.name} {
		if i := slices.IndexFunc(g.Nodes, func(n *dsl.Node) bool { return n.Name == name }); i >= 0 {
			return g.Nodes[i]
		}
	}
	return nil
}

// firstKept bisects for the least time that is not known to be dropped together with all earlier ones.
func firstKept(reach int64, droppedUpTo func(int64) bool) int64 {
	dropped, kept := -reach, reach
	if !droppedUpTo(dropped) {
		return math.MinInt64
	}
	for dropped+1 < kept {
		if middle := dropped + (kept-dropped)/2; droppedUpTo(middle) {
			dropped = middle
		} else {
			kept = middle
		}
	}
	return kept
}

// readsSpan reports whether the query has held rows, and may not see those outside its span.
func (p *Plan) readsSpan() bool {
	return p.topic != nil && p.topic.holds && p.topic.rows != nil && p.topic.span != held.AllTimes
}

// observeOutsideSpan tells the notes what they would have learned from the rows outside the span: that there are any,
// and how far the pipeline has come.
func (r *run) observeOutsideSpan() {
	if !r.readsSpan() {
		return
	}
	t, w := r.topic, r.times
	column, _ := held.TimeColumn(t.description)
	clock := calendar.NewClock(r.settings.Zone)
	for newest := range t.rows.Newest() {
		if !t.counts(newest) {
			continue
		}
		r.unread.Add(1)
		if column.Type.Kind == columnar.Date {
			newest.Time = clock.Instant(time.UnixMilli(newest.Time).UnixMicro())
		}
		if w.open != nil {
			w.open.newest = max(w.open.newest, newest.Time)
		}
	}
}

// counts reports whether a row is in the query's offsets, and not outdated.
func (t *topicInput) counts(row held.Record) bool {
	partition := row.Partition.Partition
	outdates := func(o outdated) bool {
		at := row.Time
		if o.column == "" {
			at = row.Written
		}
		return row.Offset < o.before[partition] && (o.since == nil || row.Offset >= o.since[partition]) && at >= o.from
	}
	return t.from[row.Partition] <= row.Offset && row.Offset < t.ends[row.Partition] && !slices.ContainsFunc(t.outdated, outdates)
}
