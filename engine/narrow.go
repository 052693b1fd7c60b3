package engine

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/stored"
	"github.com/millrace/millrace/log/client"
)

// graphForJoins returns o.Graph, or the same pipeline in which joins of tables store only the columns that are read. A join
// whose state has whole rows keeps them, so that an earlier release can share or continue the pipeline. Either choice
// gives the same results: a take-over refills a join whose state has other columns.
func graphForJoins(ctx context.Context, o Options) *dsl.Graph {
	joins := slices.DeleteFunc(slices.Clone(o.Graph.Nodes), func(n *dsl.Node) bool {
		return len(n.Inputs) < 2 || n.Table == nil || !plan.Implements[stored.Narrower](n)
	})
	// Without transactions, a crash can leave a join with other rows than its tables.
	if o.Cluster == nil || len(joins) == 0 || o.AtLeastOnce {
		return o.Graph
	}
	o.Logger = slog.New(slog.DiscardHandler)
	o.setDefaults()
	if o.plan().Temporary { // that plan prunes the tables too
		return o.Graph
	}
	last, err := readEpochIfReachable(ctx, o)
	isNew := errors.Is(err, client.ErrUnknownTopic)
	if err != nil && !isNew {
		return o.Graph
	}
	var names []string
	for _, n := range joins {
		if isNew || !last.HasWholeRows(n) {
			names = append(names, n.Name)
		}
	}
	return o.Graph.WithNarrowJoins(names)
}
