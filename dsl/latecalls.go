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
	rules, had := g.rules, map[string]operator.LateCalls{}
	if rules.late != nil {
		had = *rules.late
	}
	if maps.EqualFunc(had, late, maps.Equal) {
		return g, nil
	}
	if g.withLegacy == nil {
		return nil, errors.New("the pipeline was not parsed from a file")
	}
	rules.late = &late
	other, err := g.reparse(rules)
	if err == nil {
		other.Name, other.Options = g.Name, g.Options
	}
	return other, err
}

// configOf returns the configuration that an operator is planned with.
func (rules Legacy) configOf(n *Node) spec.Config {
	c := n.Config
	if n.part != nil && c.Values != nil {
		c.Values = maps.Clone(c.Values)
		c.Values[operator.Generated] = spec.Value{Bool: true}
	}
	if rules.late != nil && len((*rules.late)[n.Name]) > 0 {
		c.Values = maps.Clone(c.Values)
		(*rules.late)[n.Name].AddTo(c)
		c.Values[operator.ShowLacking] = spec.Value{Bool: n.part != nil}
	}
	return c
}
