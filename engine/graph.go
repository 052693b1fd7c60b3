package engine

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/log/client"
)

// GraphForPositions returns o.Graph, or the same pipeline without changefeeds if an earlier release has begun
// to read its sources one by one. To merge their positions would change what its joins mean. In the result, the columns
// allow null that an aggregate has got, or gets by o.State, when input was gone, and the joins within queries store only the columns
// that are read, unless their state has whole rows. Open and the functions that plan or rewind make these choices themselves.
// It requires only Graph and Cluster.
func GraphForPositions(ctx context.Context, o Options) *dsl.Graph {
	o.Graph = graphForChangefeeds(ctx, o)
	o.Graph = graphForIntegers(ctx, o)
	o.Graph = graphForCalls(ctx, o)
	return graphForJoins(ctx, o)
}

func graphForChangefeeds(ctx context.Context, o Options) *dsl.Graph {
	if o.Cluster == nil || !maySeparate(o.Graph) {
		return o.Graph
	}
	o.setDefaults()
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	log := committed.NewLog(client.New(o.Cluster, client.Options{Logger: o.Logger}), plan.New(o.Graph), o.AtLeastOnce, o.Logger)
	last, err := log.Preview().ReadEpoch(ctx)
	if err != nil { // it has never run; or else a take-over reports the error, or the wrong choice
		return o.Graph
	}
	if separate, together := last.SeparateSources(); len(separate) > 0 && !together {
		if g, err := o.Graph.WithChangefeeds(false); err == nil {
			return g
		}
	}
	return o.Graph
}

func maySeparate(g *dsl.Graph) bool {
	return slices.ContainsFunc(g.Changefeeds(), func(f dsl.Changefeed) bool { return f.Members[0].Source.Changefeed.Separate != nil })
}

// complete sets the defaults, and the graph that suits the committed positions.
func (o *Options) complete(ctx context.Context) {
	o.setDefaults()
	o.Graph = GraphForPositions(ctx, *o)
}

// completeForRewind is complete, but lets separate sources form their changefeeds if the rewind reads all of them
// from new snapshots. Workers that wait for it could not follow that.
func (o *Options) completeForRewind(ctx context.Context, to time.Time) {
	policy := cmp.Or(o.State, &StatePolicy{})
	o.State = nil // its consent concerns the rewind, and lifts no mask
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
