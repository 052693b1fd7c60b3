package committed

import (
	"slices"

	"github.com/millrace/millrace/dsl"
)

// TookIntegers reports whether the last epoch may have computed a query by the rule of dsl.Graph.WithIntegerQueries.
func (c *Epoch) TookIntegers(query *dsl.Node) bool {
	was := c.loaded.Fingerprints
	if was == nil { // it has never run, or with a release without SQL
		return false
	}
	return was.IntegerQueries == nil || slices.Contains(was.IntegerQueries, query.Name) || slices.Contains(was.IntegerQueries, query.Was)
}

// integersChanged reports whether the next epoch must record which queries follow that rule, even without input.
func (c *Epoch) integersChanged(was *Fingerprints) bool {
	if was == nil || was.IntegerQueries == nil {
		return slices.ContainsFunc(c.plan.Graph.Nodes, func(n *dsl.Node) bool { return n.PartOf != "" })
	}
	return !slices.Equal(was.IntegerQueries, c.Fingerprints.IntegerQueries)
}
