package plan

import (
	"slices"

	"github.com/millrace/millrace/dsl"
)

// Hop is a way that rows take from shard to shard: from a fragment to a keyed operator, or to a sink
// that only shard 0 has.
type Hop struct {
	From *Fragment
	To   *dsl.Node
}

// Hops returns all hops, in an order that depends only on the graph.
func (p *Plan) Hops() (hops []Hop) {
	for _, f := range slices.Concat(p.Sources, p.Stages) {
		for _, n := range f.Keyed {
			hops = append(hops, Hop{f, n})
		}
		for _, n := range f.Sinks {
			if InShardZero(n) && !InShardZero(f.Head) {
				hops = append(hops, Hop{f, n})
			}
		}
	}
	return hops
}

// InShardZero reports whether a node has one owner: a source or a sink that is not a topic. A path means
// something else on each machine, and a remote system must be given one sequence of deliveries.
func InShardZero(n *dsl.Node) bool {
	switch n.Kind {
	case dsl.Source:
		return topicOf(n) == ""
	case dsl.Sink:
		return n.Sink.Log == nil
	}
	return false
}
