package upgrade

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/arrivals"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// A source can use each row's time of arrival as its event time. A replay gives the same results only if it repeats
// those times, which the pipeline can record in a journal for each partition. Missing times are a gap.

// findArrivals loads the journal of each partition, if the pipeline records the source's times of arrival. It ignores a
// journal whose last time is ahead of both the clock and the partition's watermark, since the pipeline's time has then
// been set back.
func (all *replays) findArrivals(ctx context.Context, n *dsl.Node, r *replay, read []client.TopicPartition) error {
	if !all.plan.RecordsArrivals(n) {
		return nil
	}
	journals, err := all.topics.ReadArrivals(ctx, all.last, read)
	if err != nil {
		return err
	}
	present := time.Now().Add(monitor.ClockTolerance).UnixMicro()
	r.repeatsArrivals = true
	for i := range r.partitions {
		p := &r.partitions[i]
		at, _ := all.recorded.Epoch.Position(p.tp)
		if p.arrivals = journals[p.tp]; p.arrivals.Last().Time > max(present, at.Watermark) {
			p.arrivals = new(arrivals.Journal)
		}
		r.repeatsArrivals = r.repeatsArrivals && p.arrivals.Covers(p.first(), p.end)
	}
	return nil
}

// findJournals returns, by source and split, the times of arrival that the backfill repeats.
func (b *backfillPlan) findJournals() map[string]map[string]*arrivals.Journal {
	all := map[string]map[string]*arrivals.Journal{}
	for source, r := range b.finder.replays {
		if !r.repeatsArrivals {
			continue
		}
		all[source.Name] = map[string]*arrivals.Journal{}
		for _, p := range r.partitions {
			all[source.Name][p.split.ID] = p.arrivals
		}
	}
	return all
}

// arrivalGaps returns a gap for each source behind the edges whose times of arrival decide the operator's results and
// cannot be repeated. A table source may still be read again: its rows then count as new, and no row is added to
// another. It has a gap only if a column of the operator shows the time of arrival.
func (f *gapFinder) arrivalGaps(node *dsl.Node, edges []dsl.Edge) (gaps []gap) {
	for _, source := range f.graph.sources() {
		feeds := slices.ContainsFunc(edges, func(e dsl.Edge) bool {
			return e.From == source || e.From != nil && slices.Contains(plan.SourcesOf(e.From), source)
		})
		switch {
		case !feeds || node.Op.Class != operators.Arrival || source.EventTime == nil || !source.EventTime.Arrival:
		case f.replays[source].repeatsArrivals:
		case !f.past.plan.IsTableSource(source):
			lost := arrivalGap(f.past.plan, source, f.past.last.Provenance.HighestRead(f.past.recorded, source))
			lost.unreadable = true
			gaps = append(gaps, lost)
		case slices.Contains(node.StampedBy, source.Name):
			gaps = append(gaps, arrivalGap(f.past.plan, source, columnar.MaxTime))
		}
	}
	return gaps
}

// arrivalGap returns the gap of a source whose rows would get another time of arrival.
func arrivalGap(p *plan.Plan, source *dsl.Node, end int64) gap {
	if p.RecordsArrivals(source) {
		return newGap(fmt.Sprintf("topic %s does not record when some rows of source %s arrived", p.ArrivalsTopic(), source.Name), end)
	}
	return newGap(fmt.Sprintf("nothing records when the rows of source %s arrived", source.Name), end)
}

// repeatArrivals makes the workers repeat a partition's recorded times of arrival from offset on, if the journal has
// the times of all records that they read again.
func (c *targetPosition) repeatArrivals(p partitionReplay, offset int64) {
	if p.arrivals != nil && p.arrivals.Covers(offset, max(p.end, offset+1)) {
		c.arrivals, c.tp = p.arrivals, p.tp
	}
}

// nextArrival returns the time of the first record that the workers read again. The position must have a journal.
func (c *targetPosition) nextArrival() int64 {
	offset, _ := c.to.Offset()
	return c.arrivals.TimeOf(offset)
}

// checkArrivalTimes requires --accept-gap if a source's rows would be read again with another time of arrival.
func (r *rewind) checkArrivalTimes(n *dsl.Node) {
	positions := r.positionsOf(n)
	isStamped := func(sink *dsl.Node) bool { return sink.Kind == dsl.Sink && slices.Contains(sink.StampedBy, n.Name) }
	stampsSink := slices.ContainsFunc(r.plan.Graph.Nodes, isStamped)
	if stampsSink && slices.ContainsFunc(positions, func(c *targetPosition) bool { return c.moves() && c.arrivals == nil }) {
		effect := fmt.Sprintf("all rows that it reads again could get the present time in the column %s", n.EventTime.Column)
		r.requireAcceptGap(arrivalGap(r.plan, n, columnar.MaxTime), effect)
	}
	if r.chain == nil || !r.plan.RecordsArrivals(n) || !slices.ContainsFunc(positions, (*targetPosition).moves) {
		return
	}
	downstream := plan.DownstreamOf(r.plan.Graph, n)
	usesTime := func(op *dsl.Node) bool { return downstream[op] && plan.Keyed(op) && op.Op.Class == operators.Arrival }
	isInput := func(in committed.ChainRewind) bool { return r.plan.SourceTopics(n).Has(in.Topic) }
	if slices.ContainsFunc(r.chain.pending, isInput) && (stampsSink || slices.ContainsFunc(r.plan.Graph.Nodes, usesTime)) {
		cause := fmt.Sprintf("the rows of source %s are written again as new records, which have yet to arrive", n.Name)
		r.requireAcceptGap(newGap(cause, columnar.MaxTime), "they would get the present time; to keep their times, stamp them in the first pipeline of the chain")
	}
}

// recordArrivals tells the workers which journals to repeat.
func (r *rewind) recordArrivals() {
	journals := committed.Arrivals{}
	for _, c := range r.positions {
		if c.arrivals != nil {
			journals[c.tp] = c.arrivals
		}
	}
	r.last.Rewinds.RepeatArrivals(journals)
}
