package pipelines

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/run/pipeview"
)

const (
	statsInterval = time.Second
	historyPoints = 300
	listPoints    = 60
	// rateReadings is how many readings a rate spans. Windows and commits release rows in bursts,
	// so the rate of a single second would flicker between zero and a peak.
	rateReadings = 10
)

// run is one run of the local pipeline. It stays readable after the pipeline has closed.
type run struct {
	graph    *dsl.Graph
	pipeline *engine.Pipeline
	edges    []edge
	started  time.Time
	peers    *peers

	mu  sync.Mutex
	own trail // this worker's counters; never empty
}

func newRun(g *dsl.Graph, p *engine.Pipeline, cluster func() client.Cluster) *run {
	r := &run{graph: g, pipeline: p, edges: edgesOf(g), started: time.Now(), peers: newPeers(p.Observe(), cluster)}
	r.addPoint()
	return r
}

// id distinguishes runs, also those of different processes at one address.
func (r *run) id() int64 { return r.started.UnixMicro() }

func (r *run) read() *reading { return &reading{r.pipeline.Stats(), time.Now()} }

// record extends the history at each interval, and once more when stop is called.
func (r *run) record() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var recording sync.WaitGroup
	recording.Go(func() { r.peers.serve(ctx) })
	recording.Go(func() {
		defer r.addPoint()
		for tick := time.Tick(statsInterval); ; {
			select {
			case <-tick:
				r.addPoint()
			case <-ctx.Done():
				return
			}
		}
	})
	return sync.OnceFunc(func() {
		cancel()
		recording.Wait()
	})
}

func (r *run) addPoint() {
	now := r.read()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.own.add(now, 1)
}

// describeFor returns as much of the pipeline as the caller can see. Errors quote rows, so they
// need the same rights. logged is as in describe.
func (r *run) describeFor(ctx context.Context, caller *api.Request, logged engine.Totals) (Pipeline, error) {
	if err := mayRead(ctx, caller, r); err == nil {
		return r.describe(ctx, logged), nil
	} else if !denied(err) {
		return Pipeline{}, err
	}
	if err := mayDescribe(ctx, caller, r.graph); err != nil {
		return Pipeline{}, err
	}
	p := r.describe(ctx, logged)
	p.Causes = nil
	p.Description = ""
	p.Error = ""
	p.Warning = ""
	p.Losses = nil
	p.Suspended = nil
	p.Delays = nil // they name partitions, files and other pipelines
	for i := range p.Nodes {
		p.Nodes[i].LastError = ""
		if p.Nodes[i].Outage != "" { // its cause can name a topic
			p.Nodes[i].Outage = p.Nodes[i].ID + " is unavailable; the cause needs read on the pipeline's topics"
		}
	}
	return p, nil
}

// describe returns this worker's status, with the counters of all shards. logged is the totals that the caller has
// read from the log, or nil.
func (r *run) describe(ctx context.Context, logged engine.Totals) Pipeline {
	seen := r.peers.get(ctx)
	r.mu.Lock()
	from, history := r.own.past()
	r.mu.Unlock()
	now := r.read()
	p := Pipeline{
		Name: r.graph.Name, Description: r.graph.Hide(r.graph.Description), Local: true, Run: r.id(), Worker: r.pipeline.Worker(),
		State: now.Status, Since: pipeview.Time(now.StatusSince), Error: now.Cause, Started: pipeview.Time(r.started), History: history, Sharing: seen.sharing,
		Losses: pipeview.LossesOf(now.Losses), Suspended: pipeview.SuspendedOf(now.Suspended),
	}
	p.SetTotals(latest(now.Totals, seen.totals, logged))
	if now.ToRestore > 0 {
		p.Restore = &pipeview.Progress{Done: now.Restored, Total: now.ToRestore}
	}
	switch {
	case slices.Contains([]engine.Status{engine.StatusEnded, engine.StatusStopped, engine.StatusFailed}, now.Status):
		p.Ended, from = pipeview.Time(now.StatusSince), now // all rates are zero
	case seen.whole.to != nil:
		from = seen.whole.from
		now = seen.whole.to
		p.History = seen.history
	case seen.err != nil && r.graph.Options.Workers > 1:
		p.Warning = r.graph.Hide("the other workers' figures are missing: " + seen.err.Error())
	}
	r.fill(&p, interval{from, now})
	return p
}

// latest returns the most recent of several readings of a pipeline's totals, which only grow.
func latest(all ...engine.Totals) (last engine.Totals) {
	for _, t := range all {
		if a, b := t.Pipeline(), last.Pipeline(); last == nil || a.In+a.Out+a.Failed > b.In+b.Out+b.Failed {
			last = t
		}
	}
	return last
}

// fill sets a pipeline's rates and nodes. Its totals must be set.
func (r *run) fill(p *Pipeline, recent interval) {
	now := recent.to
	p.Watermark = pipeview.Time(now.Watermark)
	p.Delays = pipeview.DelaysOf(now.Delays)
	p.Migrations = pipeview.MigrationsOf(now.Nodes)
	p.Epoch = now.Epoch
	p.LastCommit = pipeview.Time(now.LastCommit)
	p.SetLag(now.Lag)
	rates := recent.point()
	p.RateIn = &rates.In
	p.RateOut = &rates.Out
	p.Nodes = recent.nodes(r.graph, p.Totals)
	p.Edges = recent.edges(r.edges, p.Totals)
	if i := slices.IndexFunc(r.edges, edge.fromErrors); i >= 0 {
		e := p.Edges[i]
		p.Nodes = slices.Insert(p.Nodes, 0, pipeview.Node{ID: errorsID, RowsIn: e.Rows, RowsOut: e.Rows, RateIn: e.Rate, RateOut: e.Rate})
	}
}
