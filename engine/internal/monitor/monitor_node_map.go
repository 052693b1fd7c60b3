package monitor

import (
	"cmp"

	"github.com/millrace/millrace/dsl"
)

// ShowAs makes the Monitor and the Stats accept and return the nodes of g, for a pipeline that runs a copy of g. Call it
// before the run starts.
func (p *Progress) ShowAs(g *dsl.Graph) {
	m := p.Monitor
	m.running, m.shown = nodeMap{}, nodeMap{}
	for i, n := range p.graph.Nodes {
		m.running[g.Nodes[i]], m.shown[n] = n, g.Nodes[i]
	}
}

// nodeMap maps the nodes of one graph to the corresponding nodes of another. A node that is not in the map stands for
// itself.
type nodeMap map[*dsl.Node]*dsl.Node

func (m nodeMap) node(n *dsl.Node) *dsl.Node { return cmp.Or(m[n], n) }
func (m nodeMap) edge(e dsl.Edge) dsl.Edge   { return dsl.Edge{From: m.node(e.From), Port: e.Port} }
