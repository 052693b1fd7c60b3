package upgrade

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators"
)

// checkRepeatable returns a notRebuildable if a backfill would give other rows or times than the run had. A
// table source may be read again all the same: its rows then count as new, and none adds to another.
func (r *backfillGraph) checkRepeatable() error {
	if i := slices.IndexFunc(r.nodes, plan.EmitsChanges); i >= 0 {
		return notRebuildable(fmt.Sprintf("nothing records the changes that %s has emitted", r.nodes[i].Name))
	}
	for _, source := range r.sources() {
		isTable := slices.ContainsFunc(r.nodes, func(n *dsl.Node) bool { return slices.Contains(n.TableInputs(), source) })
		if source.EventTime == nil || !source.EventTime.Arrival || isTable {
			continue
		}
		for n, fed := range plan.DownstreamOf(&dsl.Graph{Nodes: r.nodes}, source) {
			if fed && n.Kind == dsl.Operator && n.Op.Class == operators.Arrival {
				return notRebuildable(fmt.Sprintf("nothing records when the rows of source %s arrived", source.Name))
			}
		}
	}
	return nil
}
