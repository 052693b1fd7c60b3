package engine

import (
	"context"
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/onstart"
	"github.com/millrace/millrace/operators/expr"
	"github.com/millrace/millrace/operators/spec"
)

// startAdditions calls millrace.OnStart for the program's verbs and functions that a graph uses. It must precede the first row.
func startAdditions(ctx context.Context, g *dsl.Graph) error {
	return onstart.Run(ctx, func(a onstart.Addition) bool {
		return slices.ContainsFunc(g.Nodes, func(n *dsl.Node) bool { return usesAddition(n, a) })
	})
}

func usesAddition(n *dsl.Node, a onstart.Addition) bool {
	return a.Kind == n.Kind.String() && a.Name == n.Verb ||
		callsInConfig(n.Config, a) ||
		n.EventTime != nil && a.CalledIn(n.EventTime.Expr.Text) ||
		n.Record != nil && slices.ContainsFunc(n.Record.Programs, func(p *expr.Program) bool { return a.CalledIn(p.Text()) })
}

func callsInConfig(c spec.Config, a onstart.Addition) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(c.Values)), func(v spec.Value) bool { return callsInValue(v, a) })
}

func callsInValue(v spec.Value, a onstart.Addition) bool {
	return a.CalledIn(v.Text) ||
		v.Sub != nil && callsInConfig(*v.Sub, a) ||
		slices.ContainsFunc(v.Names, func(name spec.Value) bool { return callsInValue(name, a) }) ||
		slices.ContainsFunc(v.Map, func(e spec.Entry) bool { return callsInValue(e.Value, a) }) ||
		slices.ContainsFunc(v.List, func(c spec.Config) bool { return callsInConfig(c, a) })
}
