package committed

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

// A new version of a pipeline may be unable to read the rows that the old version's shards have left in the exchange
// topic. It then ends their layout by force. This file decides whether rebuilding some operators makes up for those rows.

// Abandoned is the cause of a BrokenLayout whose records are intact, but which no worker can drain. Ending such a layout
// by force loses nothing if the operators that lack the rows in transit are rebuilt. Record.Lacking lists these operators
// in the record of the cut, so that no version runs before they are rebuilt.
const Abandoned = "another version has ended the shards"

// Record returns the epoch record of the cut.
func (r *LossyRecovery) Record() Record { return r.record }

// recordNothingEmitted sets Record.Emitted to MinTime for each operator with a Timing that no watermark has reached. A
// rebuild would otherwise assume that the results up to the sources' watermarks have been written.
func (r *LossyRecovery) recordNothingEmitted(p *plan.Plan) {
	nothing := map[string]int64{}
	for as, name := range r.record.Names.Owners(dsl.Operator) {
		if n := nodeThatWas(p, dsl.Operator, name); n != nil && n.Op.Timing != nil {
			nothing[as] = columnar.MinTime
		}
	}
	r.record.Emitted = merged(nothing, r.record.Emitted)
}

// leaveToRebuild replaces r.Lost with a list of operators to rebuild, provided that these rebuilds recover all lost rows.
// rows holds the number of rows in transit, by hop.
func (r *LossyRecovery) leaveToRebuild(p *plan.Plan, rows []int64) {
	sent := r.broken.Layout.Traffic
	if sent == nil || len(sent.Hops) != len(rows) || len(r.record.Unfinished) > 0 {
		return
	}
	var lacking []string
	for i, hop := range sent.Hops {
		if rows[i] == 0 {
			continue
		}
		name, ok := recoveredBy(p, hop)
		if !ok {
			return
		}
		lacking = append(lacking, name)
	}
	for as, name := range r.record.Names.Owners(dsl.Operator) {
		if slices.Contains(lacking, name) {
			r.record.Lacking = append(r.record.Lacking, as)
		}
	}
	slices.Sort(r.record.Lacking)
	r.Lost = nil
}

// recoveredBy returns the operator whose rebuild makes up for the rows that were lost on a hop. A rebuild writes no
// results of its own. So the lost rows must belong to a table, whose sinks are refreshed, or to results that still wait
// for the watermark.
func recoveredBy(p *plan.Plan, hop layout.Hop) (operator string, ok bool) {
	if hop.Sink {
		n, sink := nodeThatWas(p, dsl.Operator, hop.From), nodeThatWas(p, dsl.Sink, hop.To)
		return hop.From, n != nil && sink != nil && neverDeletes(n) && slices.Equal(sink.Inputs[0], []dsl.Edge{{From: n}})
	}
	n := nodeThatWas(p, dsl.Operator, hop.To)
	if n == nil || !plan.Keyed(n) {
		return "", false
	}
	if n.Table != nil {
		behind := plan.DownstreamOf(p.Graph, n)
		return hop.To, !slices.ContainsFunc(p.Graph.Nodes, func(o *dsl.Node) bool { return behind[o] && plan.EmitsChanges(o) })
	}
	t := n.Op.Timing
	return hop.To, t != nil && len(n.Inputs) == 1 && (t.FirstStart != nil || t.Gap != 0 || migratesOwnState(n) && n.Op.Holds != nil)
}

// neverDeletes reports whether n is an aggregate of a stream without windows. A refresh would not repeat a lost delete.
func neverDeletes(n *dsl.Node) bool {
	return n.Table != nil && n.Op.Timing == nil && len(n.TableInputs()) == 0 && plan.Implements[operator.ByColumn](n)
}

func nodeThatWas(p *plan.Plan, kind dsl.Kind, name string) *dsl.Node {
	for _, n := range p.Graph.Nodes {
		if n.Kind == kind && (n.Name == name || n.Was == name) {
			return n
		}
	}
	return nil
}

// Repeats reports whether a rebuild of an operator could write results a second time, because only some shards have
// emitted them. The argument as is the operator's stable name.
func (r *LossyRecovery) Repeats(n *dsl.Node, as string) bool {
	most, known := r.mostEmitted[as]
	return n.Op.Timing != nil && n.Table == nil && known && most != r.record.Emitted[as]
}
