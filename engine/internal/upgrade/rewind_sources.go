package upgrade

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/arrivals"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// Only a topic can be read from a time; see rewind_sources_topics.go. Any other source can begin again, or keep its
// position. If it keeps its position, the backfill reads all of it, and the operators that wait for the watermark hold
// back its later results.

// targetPosition is where a rewind leaves a split. A split without a target position keeps its position.
type targetPosition struct {
	source  *dsl.Node
	split   connectors.Split
	was, to committed.SplitState // before and after the rewind; the backfill may raise the watermark of to
	// In a topic:
	skips    bool   // the pipeline has read records before the target position
	from     []byte // where the backfill begins, if it reads the source
	snapshot []byte // where a table's snapshot ends; nil if it has none
	tp       client.TopicPartition
	arrivals *arrivals.Journal // nil unless the workers repeat recorded times of arrival
}

func (c *targetPosition) key() committed.SplitKey {
	return committed.SplitKey{Source: c.source.Name, Split: c.split.ID}
}

func (c *targetPosition) moves() bool { return !bytes.Equal(c.was.Position, c.to.Position) }

// sourcePlan collects what the plan reports about a source.
type sourcePlan struct {
	node   *dsl.Node
	splits []connectors.Split
	effect RewindEffect
}

func (r *rewind) planSources(ctx context.Context, splits shard.Splits) error {
	var all []*sourcePlan
	for _, f := range r.plan.Sources {
		n := f.Head
		s := &sourcePlan{node: n, splits: splits[n], effect: RewindEffect{Kind: n.Kind.String(), Name: n.Name}}
		rewindSource := r.positionOther
		if r.plan.SourceTopics(n) != "" {
			rewindSource = r.positionTopic
		}
		if err := rewindSource(ctx, s); err != nil {
			return err
		}
		all = append(all, s)
	}
	r.lowerWatermarks()
	if err := r.planGaps(ctx, splits); err != nil {
		return err
	}
	for _, s := range all {
		for _, c := range r.positionsOf(s.node) {
			if from, replayed := r.backfillPlan.starts[c.key()]; replayed {
				at, _ := c.to.Offset()
				c.from = committed.PositionOf(min(from, at))
				s.effect.Replayed += max(0, at-from)
			}
		}
		r.checkArrivalTimes(s.node)
		r.effects = append(r.effects, s.effect)
	}
	return nil
}

// positionOther plans the rewind of a source that reads no topic.
func (r *rewind) positionOther(ctx context.Context, s *sourcePlan) error {
	n := s.node
	if r.last.Positions.IsUnread(n) {
		s.effect.Effect = "nothing of it has been read"
		return nil
	}
	if hasManyTables(n) {
		r.positionCopy(s)
		return nil
	}
	read, err := r.replays.of(ctx, n)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(read.gaps, func(g gap) bool { return g.unreadable }); i >= 0 {
		r.refusals = append(r.refusals, read.gaps[i].cause+"; to be able to rewind such input, let another pipeline copy it to a topic")
		return nil
	}
	switch {
	case r.plan.IsTableSource(n):
		r.keepTable(s, read.Reread)
	case r.to == columnar.MinTime:
		s.effect.Rows, s.effect.Effect = read.Rows-read.retiredRows, "it is read again from its beginning"
		if read.retired != nil {
			r.retired[n] = *read.retired
		}
		r.last.Provenance.RegainRows(n, func(files map[string][]byte) bool { return r.hasAgain(ctx, s, files) })
		r.restart(s)
	default:
		s.effect.Replayed, s.effect.Effect = read.Rows, "it has no time of writing, so it keeps its position"
		if r.feedsWindows(n) {
			s.effect.Effect += "; the windows that it feeds are opened again"
		}
		if sink := r.unheldSink(n); sink != nil {
			r.refuse(n, "only a topic can be read from a time, and its rows reach sink %s without waiting for a window; rewind to earliest", sink.Name)
		}
	}
	return nil
}

// keepTable plans the rewind of a table source that reads no topic. Such a table cannot be set back to a time.
func (r *rewind) keepTable(s *sourcePlan, read Reread) {
	n := s.node
	s.effect.Replayed, s.effect.Effect = read.Rows, "it keeps its position"
	if !n.History && r.feedsJoin(n) {
		s.effect.Effect += ", and rows are joined with the table as it is now"
	}
	if n.Source.ReplaysAhead && n.Source.Continuity != nil {
		r.renewing[n] = r.verdicts[n]
	}
	switch joined := slices.ContainsFunc(holdersOf(r.plan, n), func(holder *dsl.Node) bool { return holder.Table == nil }); {
	case !n.Source.ReplaysAhead:
	case r.to == columnar.MinTime && !joined:
		s.effect.Effect = "its table is read again from a new snapshot"
	default:
		r.changed[n] = true
		r.requireAcceptGap(newGap(fmt.Sprintf("source %s no longer has the table as it was, only a new snapshot", n.Name), columnar.MaxTime), "")
	}
}

// feedsJoin reports whether the rows of a source reach an operator with several inputs.
func (r *rewind) feedsJoin(source *dsl.Node) bool {
	for n := range plan.DownstreamOf(r.plan.Graph, source) {
		if len(n.Inputs) > 1 {
			return true
		}
	}
	return false
}

// restart positions all splits of a source at their beginning.
func (r *rewind) restart(s *sourcePlan) {
	source := r.sources[s.node]
	again, able := source.(connector.Restarter)
	for _, split := range withRetired(s.node, source, s.splits, r.last.Positions.Of(s.node.Name)) {
		was := r.last.Positions.At(s.node, split.ID)
		if !able || !again.Restarts(split, was.Position) {
			r.refuse(s.node, "it cannot begin again at %s, as after a file was rotated; to read what it has now, give the source another name", split.ID)
			return
		}
		c := &targetPosition{source: s.node, split: split, was: was, to: committed.SplitState{Known: true, Watermark: columnar.MinTime}}
		r.positions[c.key()] = c
	}
}

// hasAgain reports whether a source lists every split in positions, and has the split's rows up to that position.
func (r *rewind) hasAgain(ctx context.Context, s *sourcePlan, positions map[string][]byte) bool {
	found := 0
	for _, split := range s.splits {
		if until, wanted := positions[split.ID]; wanted {
			if e, err := r.sources[s.node].(connectors.Replayer).Extent(ctx, split, until); err == nil && e.Deleted == 0 {
				found++
			}
		}
	}
	return found == len(positions)
}

// unheldSink returns a sink that gets the results of a node's rows without waiting for the watermark, or nil. Such a
// sink gets those results again only if the rows are read again.
func (r *rewind) unheldSink(from *dsl.Node) *dsl.Node {
	for _, n := range r.readersOf(from) {
		if n.Kind == dsl.Sink && !listsRows(n) && !(n.Table != nil && plan.DropsFinalWindows(plan.PathTo(n.Inputs[0][0]).Origin)) {
			return n
		}
		if n.Kind == dsl.Operator && !holdsResults(n) {
			if sink := r.unheldSink(n); sink != nil {
				return sink
			}
		}
	}
	return nil
}

// feedsWindows reports whether a node's rows reach an operator that waits for the watermark.
func (r *rewind) feedsWindows(from *dsl.Node) bool {
	return slices.ContainsFunc(r.readersOf(from), func(n *dsl.Node) bool { return plan.EmitsByWatermark(n) || r.feedsWindows(n) })
}

// readersOf returns the nodes that read a node's rows, not counting its failed and late rows. A sink has no readers.
func (r *rewind) readersOf(from *dsl.Node) (readers []*dsl.Node) {
	for _, e := range slices.DeleteFunc(plan.Outputs(from), plan.CarriesRejected) {
		for _, in := range r.plan.Consumers[plan.PortOf(e)] {
			readers = append(readers, in.Node)
		}
	}
	return readers
}

// holdsResults reports whether an operator emits nothing before the watermark has passed it. A join of two
// streams emits a pair as soon as it has both rows.
func holdsResults(n *dsl.Node) bool {
	return plan.EmitsByWatermark(n) && n.Table == nil && n.Op.Class == operators.Exact && (len(n.Inputs) == 1 || n.Op.Changes != nil)
}
