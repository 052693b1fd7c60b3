package engine

import (
	"context"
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
	stats   map[*dsl.Node]*nodeStats
	edges   []*portStats // the ports that a node reads
	meters  map[*dsl.Node]*lag.Meter
	monitor *Monitor
	life    lifecycle

	times                   commitTimes // coordinator only
	watermark, commitMedian atomic.Int64
	commits, aborts, rowsIn atomic.Int64
	ended                   atomic.Bool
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

func newProgress(g *dsl.Graph) *progress {
	p := &progress{stats: map[*dsl.Node]*nodeStats{}, meters: map[*dsl.Node]*lag.Meter{}, monitor: newMonitor(g)}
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

// rowsOut returns the number of rows that have reached a sink.
func (p *progress) rowsOut() (rows int64) {
	for n, st := range p.stats {
		if n.Kind == dsl.Sink {
			rows += st.in.Load()
		}
	}
	return rows
}

// measureLag runs the meters until stop is called.
func (p *progress) measureLag(ctx context.Context, outage func(source string, cause error)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for n, m := range p.meters {
		running.Go(func() { m.Run(ctx, func(cause error) { outage(n.Name, cause) }) })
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

// trackPositions gives the meters the committed positions before any split is read.
func (p *progress) trackPositions(splits map[*dsl.Node][]connectors.Split, last *committedEpoch) {
	for n, m := range p.meters {
		at := map[connectors.Split]lag.Progress{}
		for _, s := range splits[n] {
			at[s] = lag.Progress{Position: last.positions[splitKey{n.Name, s.ID}].position}
		}
		m.Track(at)
	}
}

// runReturned sets the final status.
func (p *progress) runReturned(g *dsl.Graph, err error) {
	switch {
	case err != nil:
		p.life.set(StatusFailed, g.Hide(err.Error()))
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

func newWatermarkGauge() *watermarkGauge {
	g := &watermarkGauge{}
	g.set(columnar.MinTime)
	return g
}

func (g *watermarkGauge) set(t int64) {
	if t == columnar.MaxTime {
		g.released.Store(true)
	} else {
		g.at.Store(t)
	}
}

// leastWatermark returns the lowest watermark, or how far the chains came if all have ended.
func leastWatermark(gauges []*watermarkGauge) time.Time {
	least, reached := columnar.MaxTime, columnar.MinTime
	for _, g := range gauges {
		at := g.at.Load()
		reached = max(reached, at)
		if !g.released.Load() {
			least = min(least, at)
		}
	}
	return eventtime.Time(min(least, reached))
}
