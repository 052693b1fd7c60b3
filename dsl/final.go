package dsl

import "slices"

// WithFinal returns a graph in which some operators have the plans of their operators.Plan.Final, and
// sources read only what those need. Its nodes are in the same order.
//
// In this graph an unnest repeats only the columns that are read after it. A pipeline with durable state repeats its list
// too, because a replay of errors recognizes a row by all the columns in its dead letter.
func (g *Graph) WithFinal(final []*Node) *Graph {
	if len(final) == 0 && !slices.ContainsFunc(g.Nodes, func(n *Node) bool { return n.repeated != nil }) {
		return g
	}
	c, copies := g.withCopiedNodes()
	prune(c, copies.of(final)...)
	for _, n := range c.Nodes {
		if n.repeated != nil {
			n.Want = n.repeated
		}
	}
	return c
}
