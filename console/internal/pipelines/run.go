package pipelines

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/console/internal/api"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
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

	mu      sync.Mutex
	recent  []*reading // oldest first; never empty
	history []point
}

func newRun(g *dsl.Graph, p *engine.Pipeline) *run {
	r := &run{graph: g, pipeline: p, edges: edgesOf(g), started: time.Now()}
	r.recent = []*reading{r.read()}
	return r
}

// id distinguishes runs, also those of different processes at one address.
func (r *run) id() int64 { return r.started.UnixMicro() }

func (r *run) read() *reading { return &reading{r.pipeline.Stats(), time.Now()} }

// record extends the history at each interval, and once more when stop is called.
func (r *run) record() (stop func()) {
	done := make(chan struct{})
	var recording sync.WaitGroup
	recording.Go(func() {
		defer r.addPoint()
		for tick := time.Tick(statsInterval); ; {
			select {
			case <-tick:
				r.addPoint()
			case <-done:
				return
			}
		}
	})
	return sync.OnceFunc(func() {
		close(done)
		recording.Wait()
	})
}

func (r *run) addPoint() {
	now := r.read()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.history = last(append(r.history, interval{r.recent[len(r.recent)-1], now}.point()), historyPoints)
	r.recent = last(append(r.recent, now), rateReadings)
}

// describeFor returns as much of the pipeline as the caller can see. Errors quote rows, so they
// need the same rights.
func (r *run) describeFor(ctx context.Context, caller *api.Request) (Pipeline, error) {
	if err := mayRead(ctx, caller, r.graph); err == nil {
		return r.describe(), nil
	} else if !denied(err) {
		return Pipeline{}, err
	}
	if err := mayDescribe(ctx, caller, r.graph); err != nil {
		return Pipeline{}, err
	}
	p := r.describe()
	p.Description, p.Error = "", ""
	for i := range p.Nodes {
		p.Nodes[i].LastError = ""
	}
	return p, nil
}

func (r *run) describe() Pipeline {
	r.mu.Lock()
	from, history := r.recent[0], append([]point{}, r.history...)
	r.mu.Unlock()
	now := r.read()
	p := Pipeline{
		Name: r.graph.Name, Description: r.graph.Hide(r.graph.Description), Local: true, Run: r.id(),
		State: now.Status, Error: now.Cause, Started: jsonTime(r.started), History: history,
		RowsIn: new(now.rowsRead()), RowsOut: &now.RowsOut, Late: &now.Late, Errors: &now.Errors,
		Watermark: jsonTime(now.Watermark), Epoch: now.Epoch, LastCommit: jsonTime(now.LastCommit),
	}
	switch now.Status {
	case engine.StatusEnded, engine.StatusStopped, engine.StatusFailed:
		p.Ended, from = jsonTime(now.StatusSince), now // all rates are zero
	}
	if now.ToRestore > 0 {
		p.Restore = &progress{now.Restored, now.ToRestore}
	}
	if now.Lag.Known {
		p.LagRows, p.LagSeconds = &now.Lag.Rows, new(now.Lag.Time.Seconds())
	}
	recent := interval{from, now}
	rates := recent.point()
	p.RateIn, p.RateOut, p.Nodes, p.Edges = &rates.In, &rates.Out, recent.nodes(r.graph), recent.edges(r.edges)
	if i := slices.IndexFunc(r.edges, edge.fromErrors); i >= 0 {
		e := p.Edges[i]
		p.Nodes = slices.Insert(p.Nodes, 0, nodeStats{ID: errorsID, RowsIn: e.Rows, RowsOut: e.Rows, RateIn: e.Rate, RateOut: e.Rate})
	}
	return p
}
