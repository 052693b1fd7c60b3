// Package monitor records what a running pipeline shows: its status, counters and lag, and samples of its rows. The
// engine writes to one Progress for each shard. Users read Stats and the Monitor.
//
// The files are grouped by subject: progress (the live counters), stats (snapshots of the counters, and their sum over
// shards and workers), totals (the counts that epochs commit), status (the stage of a pipeline's life, and outages),
// losses (rows that were dropped), watermark (why results wait), monitor (samples of rows) and watchdog
// (a Go program's code that does not return).
package monitor

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/lag"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// Progress holds what one shard adds to Stats. Tasks update it per batch, and the coordinator per epoch.
type Progress struct {
	matched topicSet // see MatchedTopics

	*worker
	Life   Lifecycle
	Causes diagnosis.Observer // nil except in a query

	Watermark, CommitMedian atomic.Int64
	Commits, Aborts, RowsIn atomic.Int64
	RowsWritten, LateRows   atomic.Int64
	Restored, ToRestore     atomic.Int64
	Ended                   atomic.Bool
	Backfill                atomic.Pointer[Progress] // the progress of the backfill that is rebuilding state, or nil

	run             uint64 // random; distinguishes these counters from the same shard's counters in another process
	stats           map[*dsl.Node]*Node
	ports           map[plan.Port]*Port
	edges           []*Port // the ports that a node reads
	results         map[*dsl.Node]*Sampler
	lost            shardLosses
	watermarkStatus atomic.Pointer[WatermarkStatus]
	totals          atomic.Pointer[Totals] // see Stats.Totals
	open            openTotals
}

// Node measures one node over all its instances.
type Node struct {
	inputs, outputs  []*Port // outputs omits the late and error ports
	In, Late, Errors atomic.Int64
	RedriveErrors    atomic.Int64 // the Errors of redriven dead letters, which on_error.max_rate ignores
	Outdated, TooOld atomic.Int64 // see NodeStats
	HeldBack         atomic.Int64 // likewise
	NoTopic          atomic.Bool  // likewise
	RecordBytes      atomic.Int64 // read by a source or written by a sink
	own              operators.Counters
	lastError        atomic.Pointer[rowErrorText]
	remote           remote
	meter            atomic.Pointer[lag.Meter] // nil unless the node is a source that can report its lag

	Time                  stopwatch.Account
	Watermarks            atomic.Pointer[[]*Gauge] // one gauge for each chain of the latest execution that runs the node
	StateBytes, StateKeys atomic.Int64

	StateDiskBytes, StateKeysOnDisk atomic.Int64
	StateMisses, StateEvictions     atomic.Int64
	StateStalled                    atomic.Int64 // in nanoseconds

	Migration atomic.Pointer[Migration] // of the running execution, or nil
}

type rowErrorText struct{ at, cause string }

// SetLastError records where the latest failed row came from, and why it failed.
func (st *Node) SetLastError(at, cause string) { st.lastError.Store(&rowErrorText{at, cause}) }

// NewProgress returns the progress of a worker that is starting. The result is also the progress of the worker's shard
// 0.
func NewProgress(g *dsl.Graph, logger *slog.Logger) *Progress {
	w := &worker{watchdogs: &watchdogSet{}, graph: g, logger: logger, Monitor: newMonitor(g), Changed: wait.NewSignal(), warned: map[sourceWarning]bool{}}
	w.losses.entries, w.losses.logged = map[lossKey]*lossEntry{}, map[lossWarning]bool{}
	p := w.newShard(StatusStarting)
	w.shards = map[int]*Progress{0: p}
	return p
}

func (w *worker) newShard(status Status) *Progress {
	p := &Progress{worker: w, run: rand.Uint64(), stats: map[*dsl.Node]*Node{}, ports: map[plan.Port]*Port{}, results: map[*dsl.Node]*Sampler{}}
	p.lost = shardLosses{counted: map[lossKey]int64{}, inBefore: map[*dsl.Node][2]int64{}, recent: map[lossKey][2]int64{}, in: map[*dsl.Node]int64{}}
	p.watermarkStatus.Store(&WatermarkStatus{})
	p.ShowTotals(nil)
	p.Life.changed = w.Changed
	p.Life.Set(status, "")
	p.Watermark.Store(columnar.MinTime)
	for key, point := range w.Monitor.ports {
		p.ports[key] = &Port{tapPoint: point}
	}
	for n, s := range w.Monitor.results {
		p.results[n] = s.fork()
	}
	for _, n := range w.graph.Nodes {
		st := &Node{}
		for _, e := range slices.Concat(n.Inputs...) {
			port := p.ports[plan.PortOf(e)]
			st.inputs = append(st.inputs, port)
			if !slices.Contains(p.edges, port) {
				p.edges = append(p.edges, port)
			}
		}
		for _, e := range slices.DeleteFunc(plan.Outputs(n), plan.CarriesRejected) {
			st.outputs = append(st.outputs, p.ports[plan.PortOf(e)])
		}
		p.stats[n] = st
	}
	return p
}

// Node returns the counters of a node.
func (p *Progress) Node(n *dsl.Node) *Node { return p.stats[n] }

// Context returns the context for an instance of an operator, with its logger and counters.
func (p *Progress) Context(n *dsl.Node) *operators.Context {
	return &operators.Context{Name: n.Name, Logger: p.logger.With("operator", n.Name), Counters: &p.Node(n).own}
}

// Port returns the counters of a port.
func (p *Progress) Port(key plan.Port) *Port { return p.ports[key] }

// Results returns the sample of a sink's or a keyed operator's rows, and nil for other nodes.
func (p *Progress) Results(n *dsl.Node) *Sampler { return p.results[n] }

// KeepNoResults makes Results return nil, for a run that nobody can watch. Call it before the run starts.
func (p *Progress) KeepNoResults() { clear(p.results) }

// Rejections returns the recent failed and late rows.
func (p *Progress) Rejections() *Rejections { return p.Monitor.rejected }

// RowsOut returns the number of rows that have reached a sink.
func (p *Progress) RowsOut() (rows int64) {
	for n, st := range p.stats {
		if n.Kind == dsl.Sink {
			rows += st.In.Load()
		}
	}
	return rows
}

// AddSource gives a source a lag meter, if the source can report its lag and this shard can have splits of it. Call
// AddSource before MeasureLag.
func (p *Progress) AddSource(n *dsl.Node, src connectors.Source) {
	if r, ok := src.(connectors.LagReporter); ok && (p == p.Shard(0) || !plan.InShardZero(n)) {
		p.Node(n).meter.Store(lag.NewMeter(r))
	}
}

// meters yields the sources that have a lag meter.
func (p *Progress) meters(yield func(*dsl.Node, *lag.Meter) bool) {
	for n, st := range p.stats {
		if m := st.meter.Load(); m != nil && !yield(n, m) {
			return
		}
	}
}

// ReplaceSource points a source's lag meter at a connector that was opened again. With nil, the meter stops measuring.
func (p *Progress) ReplaceSource(n *dsl.Node, src connectors.Source) {
	if m := p.Node(n).meter.Load(); m != nil {
		r, _ := src.(connectors.LagReporter)
		m.Replace(r)
	}
}

// MeasureLag runs the shard's meters until stop is called.
func (p *Progress) MeasureLag(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for n, m := range p.meters {
		running.Go(func() { m.Run(ctx, func(cause error) { p.reportOutage(outageKey{node: n, meter: true}, cause) }) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// StandBy records that another worker runs the shard. Only that worker knows the current positions, so the lag becomes
// unknown here.
func (p *Progress) StandBy() {
	p.Life.Set(StatusStandby, "")
	p.ShowTotals(nil)
	p.watermarkStatus.Store(&WatermarkStatus{})
	for _, m := range p.meters {
		m.Track(nil)
	}
}

// Track tells the lag meters how far each of the shard's splits has been committed. Other splits do not count.
func (p *Progress) Track(positions func(source *dsl.Node) map[connectors.Split]lag.Progress) {
	for n, m := range p.meters {
		m.Track(positions(n))
	}
}

// Returned is called when the worker's run returns err. It logs the remaining losses, and sets the worker's final
// status.
func (p *Progress) Returned(err error) {
	p.LogRemainingLosses()
	p.Shard(0).Life.Set(p.Outcome(err))
}

// Outcome returns the final status of a worker whose run returns err.
func (p *Progress) Outcome(err error) (_ Status, cause string) {
	switch {
	case err != nil:
		return StatusFailed, p.graph.Hide(err.Error())
	case p.Shard(0).Ended.Load():
		return StatusEnded, ""
	}
	return StatusStopped, ""
}
