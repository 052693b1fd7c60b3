package engine

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/kafka/client"
)

// graphForJoins returns o.Graph, or the same pipeline in which the joins within queries are narrow: they store only the
// columns that are read. Any other join can be read by key, so it stores whole rows, unless the caller has narrowed it.
// A join whose state has whole rows keeps them, so that an earlier release can share or continue the pipeline. Either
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
	var names, all []string
	for _, n := range joins {
		if !isNew && last.Fingerprints.HasWholeRows(n) {
			continue
		}
		if n.PartOf != "" || isNarrow(n) {
			names = append(names, n.Name)
		}
		all = append(all, n.Name)
	}
	o.Graph = o.Graph.WithNarrowJoins(names)
	if isNew {
		return o.Graph
	}
	for _, n := range o.Graph.Nodes {
		if n.PartOf == n.Name {
			all = append(all, n.Name)
		}
	}
	// Release a31245e9 narrowed every join. Only a graph that does the same can share shards with that release's
	// workers, or process the rows that they have left between shards.
	if former := o.Graph.WithNarrowJoins(all); former != o.Graph && sharedByWorkers(ctx, o, last, plan.New(former)) {
		return former
	}
	return o.Graph
}

func isNarrow(n *dsl.Node) bool {
	return n.Op != nil && n.Op.StateLayout.IsNarrow()
}

// sharedByWorkers reports whether several workers run a plan, or have left it without a cut.
func sharedByWorkers(ctx context.Context, o Options, last *committed.Epoch, p *plan.Plan) bool {
	if last.Layout.Distributed() {
		return last.Layout.Shape == committed.Shape(p)
	}
	if o.Graph.Options.Workers < 2 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	// After an error this worker has another version, which the group replaces or makes stand by.
	workers, _ := membership.Describe(ctx, client.New(o.Cluster, client.Options{Logger: o.Logger}), o.Graph.Name)
	version := committed.Version(p)
	return slices.ContainsFunc(workers, func(w membership.Worker) bool { return w.Version == version })
}

// warnOfNarrowJoins logs a warning if several workers continue with narrow joins that lack columns for reads by key.
func warnOfNarrowJoins(g *dsl.Graph, logger *slog.Logger) {
	var parts []string
	for _, n := range g.Nodes {
		if n.PartOf != "" && isNarrow(n) {
			parts = append(parts, n.Name)
		}
	}
	if g.Options.Workers > 1 && g.WithNarrowJoins(parts) != g {
		logger.Warn("reads by key of a join lack the columns that nothing else reads, as with the release whose workers began this run; " +
			"to get them, stop all workers cleanly once, and start them again")
	}
}
