package committed

import (
	"slices"

	"github.com/millrace/millrace/dsl"
)

// UsedIntegerRule reports whether the last epoch may have computed a query by the rule of dsl.Graph.WithIntegerQueries.
func (fp *Fingerprinter) UsedIntegerRule(query *dsl.Node) bool {
	was := fp.loaded.Fingerprints
	if was == nil { // the pipeline has never run, or only with a release without SQL
		return false
	}
	return was.IntegerQueries == nil || slices.Contains(was.IntegerQueries, query.Name) || slices.Contains(was.IntegerQueries, query.Was)
}

// integersChanged reports whether the list of queries that follow the rule of dsl.Graph.WithIntegerQueries must be
// recorded again, so that the next epoch commits even without input.
func (fp *Fingerprinter) integersChanged(was *Fingerprints) bool {
	if was == nil || was.IntegerQueries == nil {
		return slices.ContainsFunc(fp.plan.Graph.Nodes, func(n *dsl.Node) bool { return n.PartOf != "" })
	}
	return !slices.Equal(was.IntegerQueries, fp.Next.IntegerQueries)
}
