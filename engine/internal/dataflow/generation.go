// Package dataflow runs a plan: a task for each split and for each part of a keyed operator, with barriers
// between the epochs. It is given its splits, state and writer, commits nothing, and knows no Kafka.
package dataflow

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
)

// Generation is one execution attempt: the goroutines, operator instances, queues and readers
// between two aborts. It is built from the last committed epoch and discarded as a whole, so no
// part needs its own rollback.
type Generation struct {
	splits  []*splitTask
	tasks   []*task
	meters  []*stateMeter
	parties int // number of splits and tasks that answer a barrier

	Link *Link // nil unless the pipeline is spread

	build  *Builder
	ctx    context.Context
	cancel context.CancelCauseFunc
	wait   sync.WaitGroup
	Failed chan struct{} // closed with the first failure
	once   sync.Once
	Cause  error // read after Failed is closed

	stopReading sync.Once

	open atomic.Pointer[barrierRequest] // the barrier that tasks answer
}

// errAborted cancels the goroutines of a generation.
var errAborted = errors.New("the epoch was aborted")

// Run starts the goroutines.
func (g *Generation) Run() {
	for _, s := range g.splits {
		g.start(s.run)
	}
	for _, t := range g.tasks {
		g.start(t.run)
	}
	if g.Link != nil {
		g.start(g.Link.run)
	}
}

// Build builds a generation that reads the given splits of each source.
func Build(ctx context.Context, env Env, splits map[*dsl.Node][]Split) (*Generation, error) {
	g := &Generation{Failed: make(chan struct{})}
	g.ctx, g.cancel = context.WithCancelCause(ctx)
	g.build = NewBuilder(g.ctx, env)
	if err := g.assemble(env.Plan, splits); err != nil {
		g.cancel(errAborted)
		return nil, errors.Join(err, g.build.Close())
	}
	env.Progress.DiscardResults()
	for n, gauges := range g.build.watermarks {
		env.Progress.Node(n).Watermarks.Store(&gauges)
	}
	for n, st := range g.build.stages {
		g.meters = append(g.meters, newStateMeter(env.Progress.Node(n), st.tasks))
	}
	g.MeasureState()
	return g, nil
}

func (g *Generation) assemble(p *plan.Plan, splits map[*dsl.Node][]Split) error {
	g.Link = g.build.newLink()
	g.build.arrival = newArrivalClock(splits, p.Tables)
	g.build.makeStages(splits)
	g.build.setFloors()
	if err := g.Link.openInlets(); err != nil {
		return err
	}
	peers := map[*dsl.Node]*splitPeers{} // by source
	for _, f := range p.Sources {
		peers[f.Head] = &splitPeers{}
		files := newSuccession(p, f.Head, splits[f.Head])
		for _, s := range splits[f.Head] {
			t, err := g.build.split(f, s, peers[f.Head])
			if err != nil {
				return err
			}
			t.file = files.join(s)
			g.splits = append(g.splits, t)
		}
	}
	for source, of := range peers {
		sources := p.JoinedStreams(source)
		for _, t := range g.splits {
			if sources[t.node] {
				of.seen = append(of.seen, &t.seen)
			}
		}
		of.seen = append(of.seen, g.Link.seenElsewhere(sources)...)
	}
	paused := p.PausedFor()
	for _, t := range g.splits {
		for _, n := range paused[t.node] {
			t.awaits = append(t.awaits, g.build.stages[n].lookup)
		}
	}
	pacer := g.build.assignLanes(g.splits)
	for _, f := range p.Stages {
		for _, t := range g.build.stages[f.Head].tasks {
			if err := g.build.keyedTask(t, f); err != nil {
				return err
			}
			t.current, t.log = g.open.Load, g.build.env.NewWriter(g.ctx)
			g.tasks = append(g.tasks, t)
		}
	}
	g.Link.resume(g.splits, pacer)
	g.parties = len(g.splits) + len(g.tasks)
	return nil
}

func (g *Generation) start(run func(context.Context) error) {
	g.wait.Go(func() {
		err := run(g.ctx)
		if err != nil && g.ctx.Err() == nil {
			g.fail(err)
		}
	})
}

// fail ends the generation with its first failure.
func (g *Generation) fail(err error) {
	g.once.Do(func() {
		g.Cause = err
		close(g.Failed)
		g.cancel(errAborted)
	})
}

// Stop ends all goroutines and releases what they used. Nothing that they wrote
// since the last commit may be used after it.
func (g *Generation) Stop() error {
	g.cancel(errAborted)
	g.wait.Wait()
	for _, t := range g.tasks {
		t.finalizeState()
	}
	for _, m := range g.meters {
		m.count() // an aborted epoch has read the disk too
	}
	return g.build.Close()
}

// Drained reports whether every split has caught up, and all that other shards have sent is here.
func (g *Generation) Drained() bool {
	return g.Link.complete() && !slices.ContainsFunc(g.splits, func(s *splitTask) bool { return !s.drained.Load() })
}

// Ended reports whether every split is bounded and was read to its end. A pipeline that is spread has no end.
func (g *Generation) Ended() bool {
	return g.Link == nil && !slices.ContainsFunc(g.splits, func(s *splitTask) bool { return !s.ended.Load() })
}

// Barrier injects the barrier of e into every split and waits for all splits and tasks to report.
func (g *Generation) Barrier(e *Epoch) (*Acks, error) {
	g.BeginBarrier(e)
	return g.EndBarrier()
}

// BeginBarrier is the first half of Barrier. The splits put no further row into the epoch.
func (g *Generation) BeginBarrier(e *Epoch) {
	acks := newAcks(g.parties)
	if acks.splits = len(g.splits); acks.splits == 0 {
		close(acks.splitsComplete)
	}
	g.open.Store(&barrierRequest{e, acks})
	for _, s := range g.splits {
		s.injectBarrier(e, acks)
	}
}

// EndBarrier is the second half. In a pipeline that is spread, the epoch's input must have been heard.
func (g *Generation) EndBarrier() (*Acks, error) {
	req := g.open.Load()
	acks := req.acks
	g.Link.passBarrier(req.epoch)
	if err := g.await(acks.complete); err != nil {
		return nil, err
	}
	return acks, nil
}

// await waits for done, or for the end of the generation.
func (g *Generation) await(done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-g.Failed:
		return g.Cause
	case <-g.ctx.Done():
		// Canceled by a failure, or externally, as by the stop timeout.
		select {
		case <-g.Failed:
			return g.Cause
		default:
			return context.Cause(g.ctx)
		}
	}
}

// HasRows reports whether any split has read rows since the last barrier, or another shard waits for
// the epoch. It is only a hint.
func (g *Generation) HasRows() bool {
	return g.Link.due() || slices.ContainsFunc(g.splits, func(s *splitTask) bool { return s.dirty.Load() })
}

// MeasureState records the size of each operator's state. Tasks must be paused.
func (g *Generation) MeasureState() {
	for _, m := range g.meters {
		m.measure()
	}
}

// WatermarkAt returns the event time before which no row will reach a node.
func (g *Generation) WatermarkAt(n *dsl.Node) int64 { return monitor.Holding(g.build.watermarks[n]) }

// EndSpans ends the spans of the open epoch. The generation must have stopped.
func (g *Generation) EndSpans() {
	for _, s := range g.splits {
		s.chain.spans.Barrier()
	}
	for _, t := range g.tasks {
		t.chain.spans.Barrier()
	}
}

// Bound prepares a generation to end where another has been. final returns the least watermark that a
// split ends with, and whether it then sends MaxTime. limit returns the highest that an operator gets.
func (g *Generation) Bound(final func(source *dsl.Node, split string) (watermark int64, release bool), limit func(*dsl.Node) int64) {
	for _, s := range g.splits {
		watermark, release := final(s.node, s.split.ID)
		s.finalWatermark, s.replayed = watermark, true
		s.releasable.Store(release)
	}
	for _, t := range g.tasks {
		t.limit = limit(t.node)
	}
}
