package dsl

import "github.com/millrace/millrace/internal/contract/operator"

// A variant holds the choices in a graph that follow from the pipeline's stored state, and not from its file.
type variant struct {
	late    *map[string]operator.LateCalls // see Graph.WithLateCalls
	narrow  *[]string                      // see Graph.WithNarrowJoins
	windows *map[string]string             // see Graph.WithWindowOrder
}

// reparse returns another variant of the same pipeline.
func (g *Graph) reparse(variant variant) (*Graph, error) {
	other, err := g.parseAs(variant)
	if err != nil {
		return nil, err
	}
	other.parseAs, other.variant = g.parseAs, variant
	if variant.narrow != nil {
		narrowJoins(other, *variant.narrow)
	}
	return other, nil
}
