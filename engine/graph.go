package engine

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/migrate"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
)

// One pipeline file can be planned in several ways, and only one of them may fit what earlier runs have committed. The
// files graph*.go read the last epoch and choose that variant of the graph.

// GraphForPositions returns the variant of o.Graph that fits what the pipeline has committed. Open and the functions
// that plan or rewind make this choice themselves. It requires only Graph and Cluster.
//
// If an earlier release began to read the sources separately, the result has no changefeeds, since merging the sources'
// positions would change what the joins mean. Queries keep the integer types with which they began, and their windows keep their order. Columns allow null
// if they were added to an aggregate after some of its input was gone, or if o.State adds them now. Joins within
// queries store only the columns that are read, unless their state already has whole rows.
func GraphForPositions(ctx context.Context, o Options) *dsl.Graph {
	o.Graph = graphForChangefeeds(ctx, o)
	o.Graph = graphForIntegers(ctx, o)
	o.Graph = graphForWindows(ctx, o)
	o.Graph = graphForCalls(ctx, o)
	return graphForJoins(ctx, o)
}

// graphForChangefeeds returns o.Graph, or the same pipeline without changefeeds if its sources have committed separate
// positions.
func graphForChangefeeds(ctx context.Context, o Options) *dsl.Graph {
	if o.Cluster == nil || !maySeparate(o.Graph) {
		return o.Graph
	}
	o.setDefaults()
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	log := migrate.NewLog(client.New(o.Cluster, client.Options{Logger: o.Logger}), plan.New(o.Graph), o.AtLeastOnce, o.Logger)
	last, err := log.Preview().ReadEpoch(ctx)
	if err != nil { // the pipeline has never run; otherwise a take-over reports the error, or the wrong choice of graph
		return o.Graph
	}
	if separate, together := last.Positions.SeparateSources(); len(separate) > 0 && !together {
		if g, err := o.Graph.WithChangefeeds(false); err == nil {
			return g
		}
	}
	return o.Graph
}

// graphForWindows returns o.Graph, or the same pipeline in which the windows of queries have the order of their state.
func graphForWindows(ctx context.Context, o Options) *dsl.Graph {
	if o.Cluster == nil || !o.Graph.ChainsWindows() {
		return o.Graph
	}
	o.Logger = slog.New(slog.DiscardHandler)
	o.setDefaults()
	last, err := readEpochIfReachable(ctx, o)
	if err != nil { // the pipeline has never run; otherwise a take-over reports the error, or the wrong choice of graph
		return o.Graph
	}
	if g, err := o.Graph.WithWindowOrder(last.Names.StoredParts()); err == nil {
		return g
	}
	return o.Graph
}

func maySeparate(g *dsl.Graph) bool {
	return slices.ContainsFunc(g.Changefeeds(), func(f dsl.Changefeed) bool { return f.Members[0].Source.Changefeed.Separate != nil })
}

// complete sets the defaults, and replaces Graph by the variant that fits the committed positions.
func (o *Options) complete(ctx context.Context) {
	o.setDefaults()
	o.Graph = GraphForPositions(ctx, *o)
}

// completeForRewind is complete for a rewind. It also merges separately read sources into changefeeds, if the rewind
// reads all of them from new snapshots. It does not merge them while the pipeline has workers, which would continue
// with the old graph.
func (o *Options) completeForRewind(ctx context.Context, to time.Time) {
	policy := cmp.Or(o.State, &StatePolicy{})
	o.State = nil // the policy applies to the rewind, and must not influence the choice of graph
	o.complete(ctx)
	o.State = policy
	together, err := o.Graph.WithChangefeeds(true)
	if err != nil || together == o.Graph || !to.IsZero() {
		return
	}
	for _, feed := range together.Changefeeds() {
		if slices.ContainsFunc(feed.Members, func(n *dsl.Node) bool { return !n.Source.ReplaysAhead || n.Source.Continuity == nil }) {
			return
		}
	}
	if last, err := checkWorkers(ctx, o.newPipeline().shard); err == nil && !last.running && !last.held {
		o.Graph = together
	}
}
