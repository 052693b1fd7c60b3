package engine

import (
	"context"
	"log/slog"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/upgrade"
)

// graphForIntegers returns o.Graph, or the same pipeline in which the queries that were first run by release a31245e9
// keep the integer types of their columns. If the log cannot be read, it returns o.Graph, and a take-over reports the
// error or the wrong choice of graph.
func graphForIntegers(ctx context.Context, o Options) *dsl.Graph {
	if o.Cluster == nil || !slices.ContainsFunc(o.Graph.Nodes, func(n *dsl.Node) bool { return n.PartOf != "" }) {
		return o.Graph
	}
	o.Logger = slog.New(slog.DiscardHandler)
	o.setDefaults()
	last, err := readEpochIfReachable(ctx, o)
	if err != nil {
		return o.Graph
	}
	return upgrade.WithKeptIntegers(o.Graph, last, o.State)
}
