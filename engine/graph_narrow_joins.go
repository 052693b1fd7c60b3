package engine

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/kafka/client"
)

// graphForJoins returns o.Graph, or the same pipeline in which the joins within queries are narrow: they store only the
// columns that are read. Any other join can be read by key, so it stores whole rows, unless the caller has narrowed it.
// A join whose state has whole rows keeps them, which spares it a refill. Either
// choice gives the same results, because a take-over refills a join whose state has other columns.
func graphForJoins(ctx context.Context, o Options) *dsl.Graph {
	joins := slices.DeleteFunc(slices.Clone(o.Graph.Nodes), func(n *dsl.Node) bool {
		return len(n.Inputs) < 2 || n.Table == nil || !plan.Implements[operator.Narrower](n)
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
		if (n.PartOf != "" || isNarrow(n)) && (isNew || !last.Fingerprints.HasWholeRows(n)) {
			names = append(names, n.Name)
		}
	}
	return o.Graph.WithNarrowJoins(names)
}

func isNarrow(n *dsl.Node) bool {
	return n.Op != nil && n.Op.StateLayout.IsNarrow()
}
