package upgrade

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
)

// WithKeptIntegers returns g, changed so that the queries which ran under the rule of dsl.Graph.WithIntegerQueries keep
// that rule, unless the policy asks to rebuild them. Their state would mostly fit either way, but their sinks would get
// columns of another type.
func WithKeptIntegers(g *dsl.Graph, last *committed.Epoch, policy *StatePolicy) *dsl.Graph {
	return g.WithIntegerQueries(func(query *dsl.Node) bool {
		return last.Fingerprints.UsedIntegerRule(query) && !policy.rebuilds(query.Name)
	})
}

// checkIntegers fails if the graph would change the types of a query unasked.
func (p *planner) checkIntegers() error {
	g := p.plan.Graph
	has, needs := g.IntegerQueries(), WithKeptIntegers(g, p.last, p.asked).IntegerQueries()
	for _, n := range g.Nodes {
		if kept := slices.Contains(has, n.Name); kept && !p.last.Fingerprints.UsedIntegerRule(n) || !kept && slices.Contains(needs, n.Name) {
			return fmt.Errorf("the columns of the query %s have other types than the log showed when this worker started; start it again", n.Name)
		}
	}
	return nil
}

// changesIntegers reports whether n is a query that would keep its earlier integer types if it were not rebuilt.
func (p *planner) changesIntegers(n *dsl.Node) bool {
	return n.PartOf == n.Name && slices.Contains(WithKeptIntegers(p.plan.Graph, p.last, &StatePolicy{}).IntegerQueries(), n.Name)
}
