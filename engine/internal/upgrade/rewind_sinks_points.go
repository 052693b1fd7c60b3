package upgrade

import (
	"context"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/internal/text/shell"
	"github.com/millrace/millrace/operators/columnar"
)

// Nothing in a record shows which input it came from. So unless the watermark releases a sink's rows, only a rewind point
// tells queries which records of its topic a rewind writes again. Such a pipeline goes to a point even without its readers.

// planExactRewind is planRewindTo, but goes to a rewind point if a sink needs one. If there is none, the rewind needs
// --accept-gap.
func (p *planner) planExactRewind(ctx context.Context, s *shard.Shard, splits shard.Splits, to int64) (*rewind, error) {
	r, err := p.planRewindTo(ctx, s, splits, to)
	if err != nil || p.link != nil || to == columnar.MinTime || !r.allowed() {
		return r, err
	}
	i := slices.IndexFunc(r.repeating, r.needsPoint)
	if i < 0 {
		return r, nil
	}
	alone := *p
	alone.link = &Link{alone: true}
	exact, err := alone.planRewindTo(ctx, s, splits, to)
	if err != nil {
		return nil, err
	}
	if exact.allowed() && len(exact.gaps) == len(r.gaps) && (exact.atPoint() || exact.hasAllPoints()) {
		exact.explainPoint()
		return exact, nil
	}
	sink := r.repeating[i]
	g := newGap("no rewind point before that time tells which records of "+targetText(sink)+" are written again", columnar.MaxTime)
	g.remedy = "or run " + shell.Rewind(p.plan.Graph.Name, "earliest")
	r.inexact = &rewindGap{gap: g, effect: "queries of sink " + sink.Name + " could miss results near that time, or count them twice"}
	return r, nil
}

// needsPoint reports whether queries can read a sink, and no column of its rows shows which of them are written again.
func (r *rewind) needsPoint(sink *dsl.Node) bool {
	if sink.Table != nil || sink.Forwards != nil || slices.ContainsFunc(sink.Inputs[0], plan.CarriesRejected) || !r.repeats(sink) {
		return false
	}
	_, _, exact := sink.Dating.Bound(r.to)
	return (sink.Dating.Holder == nil || !exact || r.plan.SharesTarget(sink)) && !r.readsAllAgain([]*dsl.Node{sink})
}

// marksExactly reports whether a point divides the topic of each sink at one offset in each partition.
func (r *rewind) marksExactly(part *committed.RewindPoint) bool {
	for topic := range part.Outputs {
		if r.cannotDivide(part, topic) {
			return false
		}
	}
	return part.Shards == 1
}

// dependsOnlyOnOffsets reports whether the offsets of a point tell all about it. It can then lie before the rewind's time
// although it was committed later, as with input that is older than the pipeline.
func (r *rewind) dependsOnlyOnOffsets() bool {
	return !slices.ContainsFunc(r.plan.Stages, func(f *plan.Fragment) bool { return f.Head.Op.Timing != nil }) &&
		!slices.ContainsFunc(r.plan.Sources, func(f *plan.Fragment) bool { return r.plan.SourceTopics(f.Head) == "" })
}

// hasAllPoints reports whether the pipeline has recorded points since its beginning, and all are too late. The beginning is
// then no further back than a point would be.
func (r *rewind) hasAllPoints() bool {
	points := r.last.Rewinds.Points()
	return r.last.Rewinds.ProducersAfter(0) != nil && (len(points) == 0 && !r.shard.Distributed() || len(points) > 0 && slices.ContainsFunc(points[0], r.isTooLate))
}

// explainPoint says in the plan why the sources go back further than asked.
func (r *rewind) explainPoint() {
	where := "the pipeline's beginning"
	if r.atPoint() {
		where = "the commit of " + timeText(r.chain.point[0].AtMs*1000)
	}
	for i, e := range r.effects {
		if e.Kind == dsl.Source.String() && e.Rows > 0 {
			r.effects[i].Effect += "; that is " + where + ", the nearest place in the input at which queries can tell old results from new"
		}
	}
}
