package dsl

import "slices"

// PartID returns what identifies a part of a query whatever its number: a hash of its settings. It is "" for other nodes.
// isWindow is set for the part of an OVER clause, whose results do not depend on the windows before it.
func (n *Node) PartID() (id string, isWindow bool) {
	if n.part == nil {
		return "", false
	}
	return n.part.ID, n.part.Window
}

// ChainsWindows reports whether a query has OVER clauses that follow each other, so that their order matters to its state.
func (g *Graph) ChainsWindows() bool {
	isWindow := func(n *Node) bool { return n != nil && n.part != nil && n.part.Window }
	return slices.ContainsFunc(g.Nodes, func(n *Node) bool { return isWindow(n) && isWindow(n.Inputs[0][0].From) })
}

// WithWindowOrder returns the same pipeline, in which the windows of each query keep the order that they have in
// stored state, and new windows follow them. stored has the PartID of each part, by the name that the part had.
func (g *Graph) WithWindowOrder(stored map[string]string) (*Graph, error) {
	if g.parseAs == nil {
		return g, nil
	}
	variant := g.variant
	variant.windows = &stored
	other, err := g.reparse(variant)
	if err != nil || !slices.EqualFunc(g.Nodes, other.Nodes, func(a, b *Node) bool { return a.part == nil || b.part != nil && a.part.ID == b.part.ID }) {
		return other, err
	}
	return g, nil
}
