package engine

import (
	"context"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/program/addition"
	"github.com/millrace/millrace/internal/program/onstart"
)

// runOnStartHooks calls millrace.OnStart for the program's verbs and functions that a graph uses. It must precede the first row.
func runOnStartHooks(ctx context.Context, g *dsl.Graph) error {
	return onstart.Run(ctx, func(a addition.Addition) bool { return slices.ContainsFunc(g.Nodes, a.UsedBy) })
}
