package engine

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/lag"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/operators/columnar"
)

// progress holds what Stats reports. Tasks update it per batch, and the coordinator per epoch.
type progress struct {
	monitor *Monitor
	life    lifecycle

	watermark, commitMedian atomic.Int64
	commits, aborts, rowsIn atomic.Int64
	ended                   atomic.Bool
	replay                  atomic.Pointer[progress] // of the replay that is rebuilding state

	graph  *dsl.Graph
	log    *slog.Logger
	stats  map[*dsl.Node]*nodeStats
	edges  []*portStats // the ports that a node reads
	meters map[*dsl.Node]*lag.Meter
	warned sync.Map // set of the sourceWarnings already logged
}

// nodeStats measures one node over all its instances.
type nodeStats struct {
	inputs, outputs  []*portStats // outputs omits the late and error ports
	in, late, errors atomic.Int64
	outdated         atomic.Int64 // see NodeStats
	recordBytes      atomic.Int64 // read by a source or written by a sink
	lastError        atomic.Pointer[rowErrorText]

	time                  stopwatch.Account
	watermarks            atomic.Pointer[[]*watermarkGauge] // of the latest generation
	stateBytes, stateKeys atomic.Int64
}

type rowErrorText struct{ at, cause string }

// setLastError records where the latest failed row came from, and why it failed.
func (st *nodeStats) setLastError(at, cause string) { st.lastError.Store(&rowErrorText{at, cause}) }

// newProgress returns the progress of a pipeline that is starting.
func newProgress(g *dsl.Graph, logger *slog.Logger) *progress {
	p := &progress{graph: g, log: logger, stats: map[*dsl.Node]*nodeStats{}, meters: map[*dsl.Node]*lag.Meter{}, monitor: newMonitor(g)}
	p.life.set(StatusStarting, "")
	p.watermark.Store(columnar.MinTime)
	for _, n := range g.Nodes {
		st := &nodeStats{}
		for _, e := range slices.Concat(n.Inputs...) {
			port := p.monitor.ports[plan.PortOf(e)]
			st.inputs = append(st.inputs, port)
			if !slices.Contains(p.edges, port) {
				p.edges = append(p.edges, port)
			}
		}
		for _, e := range slices.DeleteFunc(plan.Outputs(n), plan.CarriesRejected) {
			st.outputs = append(st.outputs, p.monitor.ports[plan.PortOf(e)])
		}
		p.stats[n] = st
	}
	return p
}

// node returns the counters of a node.
func (p *progress) node(n *dsl.Node) *nodeStats { return p.stats[n] }

// port returns the counters of a port.
func (p *progress) port(key plan.Port) *portStats { return p.monitor.ports[key] }

// results returns the sample of a sink's or a keyed operator's rows, and nil for other nodes.
func (p *progress) results(n *dsl.Node) *sampler { return p.monitor.results[n] }

// rejections returns the recent failed and late rows.
func (p *progress) rejections() *rejectedRows { return p.monitor.rejected }

// rowsOut returns the number of rows that have reached a sink.
func (p *progress) rowsOut() (rows int64) {
	for n, st := range p.stats {
		if n.Kind == dsl.Sink {
			rows += st.in.Load()
		}
	}
	return rows
}

// addSource includes a source in the lag, if it can report its own.
func (p *progress) addSource(n *dsl.Node, src connectors.Source) {
	if r, ok := src.(connectors.LagReporter); ok {
		p.meters[n] = lag.NewMeter(r)
	}
}

// measureLag runs the meters until stop is called.
func (p *progress) measureLag(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for n, m := range p.meters {
		running.Go(func() { m.Run(ctx, func(cause error) { p.noteOutage(n.Name, cause) }) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// standBy records that another worker has the pipeline, and with it the current positions.
func (p *progress) standBy() {
	p.life.set(StatusStandby, "")
	for _, m := range p.meters {
		m.Track(nil)
	}
}

// track tells the lag meters how far each split of a source has been committed.
func (p *progress) track(positions func(source *dsl.Node) map[connectors.Split]lag.Progress) {
	for n, m := range p.meters {
		m.Track(positions(n))
	}
}

// runReturned sets the final status.
func (p *progress) runReturned(err error) {
	switch {
	case err != nil:
		p.life.set(StatusFailed, p.graph.Hide(err.Error()))
	case p.ended.Load():
		p.life.set(StatusEnded, "")
	default:
		p.life.set(StatusStopped, "")
	}
}

// watermarkGauge publishes the watermark of a chain.
type watermarkGauge struct {
	at       atomic.Int64 // the last one below MaxTime
	released atomic.Bool  // it has reached MaxTime
}

// newWatermarkGauge returns a gauge at MinTime.
func newWatermarkGauge() *watermarkGauge {
	g := &watermarkGauge{}
	g.set(columnar.MinTime)
	return g
}

// set publishes a watermark.
func (g *watermarkGauge) set(t int64) {
	if t == columnar.MaxTime {
		g.released.Store(true)
	} else {
		g.at.Store(t)
	}
}

// holding returns the lowest watermark of the chains that have not reached MaxTime, or MaxTime.
func holding(gauges []*watermarkGauge) int64 {
	least := columnar.MaxTime
	for _, g := range gauges {
		if !g.released.Load() {
			least = min(least, g.at.Load())
		}
	}
	return least
}

// leastWatermark returns the lowest watermark, or how far the chains came if all have ended.
func leastWatermark(gauges []*watermarkGauge) time.Time {
	reached := columnar.MinTime
	for _, g := range gauges {
		reached = max(reached, g.at.Load())
	}
	return eventtime.Time(min(holding(gauges), reached))
}
