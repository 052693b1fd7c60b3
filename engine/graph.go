package engine

import (
	"cmp"
	"context"
	"log/slog"

	"github.com/millrace/millrace/dsl"
)

// One pipeline file can be planned in several ways, and only one of them may fit what earlier runs have committed. The
// files graph*.go read the last epoch and choose that variant of the graph.

// GraphForPositions returns the variant of o.Graph that fits what the pipeline has committed. Open and the functions
// that plan or rewind make this choice themselves. It requires only Graph and Cluster.
//
// The windows of queries keep their order. Columns allow null
// if they were added to an aggregate after some of its input was gone, or if o.State adds them now. Joins within
// queries store only the columns that are read, unless their state already has whole rows.
func GraphForPositions(ctx context.Context, o Options) *dsl.Graph {
	o.Graph = graphForWindows(ctx, o)
	o.Graph = graphForCalls(ctx, o)
	return graphForJoins(ctx, o)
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

// complete sets the defaults, and replaces Graph by the variant that fits the committed positions.
func (o *Options) complete(ctx context.Context) {
	o.setDefaults()
	o.Graph = GraphForPositions(ctx, *o)
}

// completeForRewind is complete for a rewind. The policy applies to the rewind, and must not influence the choice of graph.
func (o *Options) completeForRewind(ctx context.Context) {
	policy := cmp.Or(o.State, &StatePolicy{})
	o.State = nil
	o.complete(ctx)
	o.State = policy
}
