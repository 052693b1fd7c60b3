package engine

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/migrate"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/upgrade"
	"github.com/millrace/millrace/internal/kafka/client"
)

// A late call is an aggregate function that was added to an aggregate after some of its input was gone. Its column must
// allow null; see dsl.Graph.WithLateCalls.

// reachTimeout bounds how long a pipeline with aggregates or joins of tables waits for its log before it opens.
const reachTimeout = 2 * time.Second

// graphForCalls returns o.Graph, or the same pipeline with the late calls that are recorded or that this run adds. If
// that fails, a take-over reports the error or the wrong choice of graph.
func graphForCalls(ctx context.Context, o Options) *dsl.Graph {
	if o.Cluster == nil || !slices.ContainsFunc(o.Graph.Nodes, upgrade.MayHaveLateCalls) {
		return o.Graph
	}
	o.Logger = slog.New(slog.DiscardHandler)
	o.setDefaults()
	last, err := readEpochIfReachable(ctx, o)
	if err != nil {
		return o.Graph
	}
	late, settled := upgrade.KnownLateCalls(o.Graph, last, o.State)
	g, err := o.Graph.WithLateCalls(late)
	if err != nil {
		return o.Graph
	}
	if settled {
		return g
	}
	o.Graph = g
	g = withAddedCalls(ctx, o, late)
	// Another worker may have converted the state meanwhile, so that the preview found nothing to add.
	if last, err = readEpochIfReachable(ctx, o); err != nil {
		return g
	}
	late, _ = upgrade.KnownLateCalls(g, last, o.State)
	if recorded, err := g.WithLateCalls(late); err == nil {
		return recorded
	}
	return g
}

// withAddedCalls returns o.Graph, which has the known late calls, extended by the late calls that this run would add.
func withAddedCalls(ctx context.Context, o Options, known upgrade.LateCalls) *dsl.Graph {
	late, again, err := upgrade.AddLateCalls(ctx, o.newPipeline().shard, o.State, known)
	if err != nil {
		return o.Graph
	}
	g, err := o.Graph.WithLateCalls(late)
	if err != nil {
		return o.Graph
	}
	o.Graph = g
	if again {
		return withAddedCalls(ctx, o, late)
	}
	return g
}

// readEpochIfReachable reads the last committed epoch. It gives up if the log does not answer within reachTimeout.
func readEpochIfReachable(ctx context.Context, o Options) (*committed.Epoch, error) {
	log := migrate.NewLog(client.New(o.Cluster, client.Options{Logger: o.Logger}), plan.New(o.Graph), o.AtLeastOnce, o.Logger).Preview()
	soon, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	if _, err := log.ClusterID(soon); err != nil {
		return nil, err
	}
	ctx, cancel = context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	return log.ReadEpoch(ctx)
}
