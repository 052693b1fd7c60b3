package dsl

import (
	"slices"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/spec"
)

// gatherSuffix ends the name of the implicit operator that repartitions a table by its key for
// sinks. User names cannot contain a dot, so they never collide with it.
const gatherSuffix = ".gather"

// insertGathers inserts gather operators before the sinks that need one, one per upstream port.
func (r *reader) insertGathers() {
	for i := 0; i < len(r.drafts); i++ {
		d := r.drafts[i]
		if d.Kind != Sink || d.broken || d.Table == nil || d.Table.Key == nil || !scattered(d.Inputs[0][0].From) {
			continue
		}
		from := d.Inputs[0][0]
		g := r.byName[from.String()+gatherSuffix]
		if g == nil {
			if operator.Gather == nil {
				r.errorf(d.verbPos, "unknown-key", "sinks of joined tables need the built-in operators, which are not registered")
				return
			}
			g = &draft{
				Node:    &Node{Name: from.String() + gatherSuffix, Kind: Operator, Verb: operator.Gather.Name, Pos: from.From.Pos, Config: spec.Config{Pos: from.From.Pos}, Inputs: [][]Edge{{from}}},
				fromPos: d.fromPos, verbPos: d.verbPos,
			}
			r.plan(g)
			r.byName[g.Name] = g
			r.drafts = slices.Insert(r.drafts, i, g)
			i++
		}
		d.Inputs = [][]Edge{{{From: g.Node}}}
	}
}

// scattered reports whether rows with the same table key can come from several tasks, because
// the last exchange upstream used a column that is not in that key, or from one task out of order.
func scattered(n *Node) bool {
	for n.Kind == Operator && n.Op.Key == nil {
		n = n.Inputs[0][0].From
	}
	return n.Kind == Operator && n.Op.Table != nil &&
		(n.Op.Unordered || slices.ContainsFunc(n.Op.Key[0], func(name string) bool { return !slices.Contains(n.Op.Table.Key, name) }))
}
