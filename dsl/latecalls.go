package dsl

import (
	"errors"
	"maps"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/spec"
)

// WithLateCalls returns the same pipeline, in which some calls of its aggregates, by operator, were added when input was
// gone. Their columns allow null, so it fails if something that reads them does not. The engine calls it with what the
// log has recorded.
func (g *Graph) WithLateCalls(late map[string]operator.LateCalls) (*Graph, error) {
	variant, had := g.variant, map[string]operator.LateCalls{}
	if variant.late != nil {
		had = *variant.late
	}
	if maps.EqualFunc(had, late, maps.Equal) {
		return g, nil
	}
	if g.parseAs == nil {
		return nil, errors.New("the pipeline was not parsed from a file")
	}
	variant.late = &late
	other, err := g.reparse(variant)
	if err == nil {
		other.Name, other.Options = g.Name, g.Options
	}
	return other, err
}

// configOf returns the configuration that an operator is planned with.
func (v variant) configOf(n *Node) spec.Config {
	c := n.Config
	if n.part != nil && c.Values != nil {
		c.Values = maps.Clone(c.Values)
		c.Values[operator.Generated] = spec.Value{Bool: true}
	}
	if v.late != nil && len((*v.late)[n.Name]) > 0 {
		c.Values = maps.Clone(c.Values)
		(*v.late)[n.Name].AddTo(c)
		c.Values[operator.ShowLacking] = spec.Value{Bool: n.part != nil}
	}
	return c
}
