package plan

import (
	"slices"

	"github.com/millrace/millrace/dsl"
)

// Hop is a dsl.Hop with the fragment that it leaves.
type Hop struct {
	From *Fragment
	To   *dsl.Node
}

// Hops returns all hops, in an order that depends only on the graph.
func (p *Plan) Hops() (hops []Hop) {
	fragments := slices.Concat(p.Sources, p.Stages)
	for _, h := range p.Graph.Hops() {
		from := slices.IndexFunc(fragments, func(f *Fragment) bool { return f.Head == h.From })
		hops = append(hops, Hop{fragments[from], h.To})
	}
	return hops
}

// InShardZero reports whether a source or sink runs only in shard 0; see dsl.Node.InShardZero.
func InShardZero(n *dsl.Node) bool { return n.InShardZero() }
