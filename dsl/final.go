package dsl

// WithFinal returns a graph in which some operators have the plans of their operators.Plan.Final, and
// sources read only what those need. Its nodes are in the same order.
func (g *Graph) WithFinal(final []*Node) *Graph {
	if len(final) == 0 {
		return g
	}
	c, copies := g.withCopiedNodes()
	prune(c, copies.of(final)...)
	return c
}
