package monitor

import (
	"cmp"

	"github.com/millrace/millrace/dsl"
)

// ShowAs makes the Monitor and the Stats speak of the nodes of g, if the running graph is a copy of that. Call it first.
func (p *Progress) ShowAs(g *dsl.Graph) {
	m := p.Monitor
	m.running, m.shown = nodeMap{}, nodeMap{}
	for i, n := range p.graph.Nodes {
		m.running[g.Nodes[i]], m.shown[n] = n, g.Nodes[i]
	}
}

// nodeMap leads from the nodes of one graph to those of another. Any other node stays itself.
type nodeMap map[*dsl.Node]*dsl.Node

func (m nodeMap) node(n *dsl.Node) *dsl.Node { return cmp.Or(m[n], n) }
func (m nodeMap) edge(e dsl.Edge) dsl.Edge   { return dsl.Edge{From: m.node(e.From), Port: e.Port} }
