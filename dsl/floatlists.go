package dsl

import "slices"

// WithFloatLists returns the same pipeline with the types of the second release, in which a decimal
// that an expression took from a list was a float64. State that this release wrote needs them. It
// returns nil if they change the state of no operator.
func (g *Graph) WithFloatLists() *Graph {
	if g.withFloatLists == nil {
		return nil
	}
	old, err := g.withFloatLists()
	sameState := func(a, b *Node) bool { return a.Op == nil || b.Op == nil || a.Op.StateLayout == b.Op.StateLayout }
	if err != nil || slices.EqualFunc(g.Nodes, old.Nodes, sameState) {
		return nil
	}
	return old
}
