package committed

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

// Abandoned is the cause of a BrokenLayout whose records are intact, but which no worker can drain. Ending it by
// force loses nothing if the operators that still have rows to take are rebuilt. The cut's record lists those, so that
// no version runs before they are.
const Abandoned = "another version has ended the shards"

// Record returns the epoch record of the cut.
func (r *LossyRecovery) Record() Record { return r.record }

// recordNothingEmitted records that an operator has emitted nothing if no watermark has reached it. A rebuild would otherwise
// take the results up to the sources' watermarks for written.
func (r *LossyRecovery) recordNothingEmitted(p *plan.Plan) {
	nothing := map[string]int64{}
	for as, name := range r.record.Names.Owners(dsl.Operator) {
		if n := nodeThatWas(p, dsl.Operator, name); n != nil && n.Op.Timing != nil {
			nothing[as] = columnar.MinTime
		}
	}
	r.record.Emitted = merged(nothing, r.record.Emitted)
}

// leaveToRebuild turns the lost rows into operators that must be rebuilt, if that recovers all of them.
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

// recoveredBy returns the operator whose rebuild makes up for the rows of a hop. A rebuild writes no results of its own.
// So they must be a table, whose sinks are refreshed, or must still wait for the watermark.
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

// Repeats reports whether a rebuild of an operator could write results a second time, because only some shards
// have emitted them. as is its stable name.
func (r *LossyRecovery) Repeats(n *dsl.Node, as string) bool {
	most, known := r.mostEmitted[as]
	return n.Op.Timing != nil && n.Table == nil && known && most != r.record.Emitted[as]
}
