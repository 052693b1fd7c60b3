package dsl

import "slices"

// WithFinal returns a graph in which some operators have the plans of their operators.Plan.Final, and
// sources read only what those need. Its nodes are in the same order. It is for running: its tests and charts are g's.
func (g *Graph) WithFinal(final []*Node) *Graph {
	if len(final) == 0 {
		return g
	}
	copies := nodeCopies{}
	for _, n := range g.Nodes {
		copies[n] = new(*n)
	}
	for _, n := range copies {
		copies.relink(n)
	}
	c := *g
	c.Nodes = copies.of(g.Nodes)
	prune(&c, copies.of(final)...)
	return &c
}

// nodeCopies maps the nodes of a graph to those of its copy.
type nodeCopies map[*Node]*Node

func (c nodeCopies) of(nodes []*Node) (copies []*Node) {
	for _, n := range nodes {
		copies = append(copies, c[n])
	}
	return copies
}

// relink makes a copy refer to the other copies, and share nothing that prune writes.
func (c nodeCopies) relink(n *Node) {
	n.Inputs = slices.Clone(n.Inputs)
	for i, edges := range n.Inputs {
		n.Inputs[i] = nil
		for _, e := range edges {
			n.Inputs[i] = append(n.Inputs[i], Edge{c[e.From], e.Port})
		}
	}
	n.Dating.Windows, n.Dating.Holder = c.of(n.Dating.Windows), c[n.Dating.Holder]
	if n.ByWindow != nil {
		n.ByWindow = new(*n.ByWindow)
		n.ByWindow.Windows = c.of(n.ByWindow.Windows)
	}
	if n.Record != nil {
		n.Record = new(*n.Record)
		n.Record.Want = nil
	}
}
