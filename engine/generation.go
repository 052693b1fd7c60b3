package engine

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/lag"
	"github.com/millrace/millrace/engine/internal/monitor"
)

// generation is one execution attempt: the goroutines, operator instances, queues and readers
// between two aborts. It is built from the last committed epoch and discarded as a whole, so no
// part needs its own rollback.
type generation struct {
	splits  []*splitTask
	tasks   []*task
	parties int // number of splits and tasks that answer a barrier

	build  *builder
	ctx    context.Context
	cancel context.CancelCauseFunc
	wait   sync.WaitGroup
	failed chan struct{} // closed with the first failure
	once   sync.Once
	cause  error // read after failed is closed

	open atomic.Pointer[barrierRequest] // the barrier that tasks answer
}

// errAborted cancels the goroutines of a generation.
var errAborted = errors.New("the epoch was aborted")

// run starts the goroutines.
func (g *generation) run() {
	for _, s := range g.splits {
		g.start(s.run)
	}
	for _, t := range g.tasks {
		g.start(t.run)
	}
}

// buildGeneration builds a generation from the committed positions and state.
func (p *Pipeline) buildGeneration(ctx context.Context, splits map[*dsl.Node][]connectors.Split) (*generation, error) {
	g := &generation{failed: make(chan struct{})}
	p.tentative = false
	g.ctx, g.cancel = context.WithCancelCause(ctx)
	g.build = p.newBuilder(g.ctx)
	if err := g.assemble(p, splits); err != nil {
		g.cancel(errAborted)
		return nil, errors.Join(err, g.build.close())
	}
	p.generationBuilt(g)
	return g, nil
}

func (p *Pipeline) newBuilder(ctx context.Context) *builder {
	return &builder{
		p: p, ctx: ctx, stages: map[*dsl.Node]*stage{}, isolation: p.isolation,
		watermarks: map[*dsl.Node][]*monitor.Gauge{},
		out:        &epochWriter{ctx: ctx, w: p.writer, bytes: &p.uncommitted, limit: p.limits.bytes, wakeup: p.wakeup, rejected: p.rejected},
	}
}

func (g *generation) assemble(p *Pipeline, splits map[*dsl.Node][]connectors.Split) (err error) {
	if p.ledgers, err = g.build.openLedgers(); err != nil {
		return err
	}
	g.build.makeStages(splits)
	peers := map[*dsl.Node]*splitPeers{} // by source
	for _, f := range p.plan.Sources {
		peers[f.Head] = &splitPeers{}
		arrival := p.last.initialWatermark(f.Head, splits)
		for _, s := range splits[f.Head] {
			t, err := g.build.split(f, p.sources[f.Head], s, peers[f.Head], arrival)
			if err != nil {
				return err
			}
			g.splits = append(g.splits, t)
		}
	}
	for source, of := range peers {
		sources := p.plan.JoinedStreams(source)
		for _, t := range g.splits {
			if sources[t.node] {
				of.seen = append(of.seen, &t.seen)
			}
		}
	}
	paused := p.plan.PausedFor()
	for _, t := range g.splits {
		for _, n := range paused[t.node] {
			t.awaits = append(t.awaits, g.build.stages[n].lookup)
		}
	}
	g.build.assignLanes(g.splits)
	for _, f := range p.plan.Stages {
		for _, t := range g.build.stages[f.Head].tasks {
			if err := g.build.keyedTask(t, f); err != nil {
				return err
			}
			t.current = g.open.Load
			t.log = changelogFor(p.plan, g.build.out.fork())
			t.after = p.backend.checkpoint
			g.tasks = append(g.tasks, t)
		}
	}
	g.parties = len(g.splits) + len(g.tasks)
	return nil
}

func (g *generation) start(run func(context.Context) error) {
	g.wait.Go(func() {
		err := run(g.ctx)
		if err != nil && g.ctx.Err() == nil {
			g.fail(err)
		}
	})
}

// fail ends the generation with its first failure.
func (g *generation) fail(err error) {
	g.once.Do(func() {
		g.cause = err
		close(g.failed)
		g.cancel(errAborted)
	})
}

// stop ends all goroutines and releases what they used. Nothing that they wrote
// since the last commit may be used after it.
func (g *generation) stop() error {
	g.cancel(errAborted)
	g.wait.Wait()
	for _, t := range g.tasks {
		t.finalizeState()
	}
	return g.build.close()
}

// drained reports whether every split has caught up.
func (g *generation) drained() bool {
	return !slices.ContainsFunc(g.splits, func(s *splitTask) bool { return !s.drained.Load() })
}

// ended reports whether every split is bounded and was read to its end.
func (g *generation) ended() bool {
	return !slices.ContainsFunc(g.splits, func(s *splitTask) bool { return !s.ended.Load() })
}

// barrier injects the barrier of e into every split and waits for all splits and tasks to report.
func (g *generation) barrier(e *epoch) (*barrierAcks, error) {
	acks := newBarrierAcks(g.parties)
	req := &barrierRequest{e, acks}
	g.open.Store(req)
	for _, s := range g.splits {
		s.injectBarrier(e, acks)
	}
	select {
	case <-acks.complete:
		return acks, nil
	case <-g.failed:
		return nil, g.cause
	case <-g.ctx.Done():
		// Canceled by a failure, or externally, as by the stop timeout.
		select {
		case <-g.failed:
			return nil, g.cause
		default:
			return nil, context.Cause(g.ctx)
		}
	}
}

// hasRows reports whether any split has read rows since the last barrier. It is only a hint.
func (g *generation) hasRows() bool {
	return slices.ContainsFunc(g.splits, func(s *splitTask) bool { return s.dirty.Load() })
}

// generationBuilt records a generation that is about to run.
func (p *Pipeline) generationBuilt(g *generation) {
	p.DiscardResults()
	for n, gauges := range g.build.watermarks {
		p.Node(n).Watermarks.Store(&gauges)
	}
	p.measureState(g)
	p.Life.Attempt(StatusRunning)
}

// epochSucceeded records an epoch that committed or had nothing to commit. Tasks must be paused.
func (p *Pipeline) epochSucceeded(g *generation, acks *barrierAcks) {
	p.Track(func(n *dsl.Node) map[connectors.Split]lag.Progress {
		at := map[connectors.Split]lag.Progress{}
		for _, s := range acks.splits {
			if s.task.node == n {
				at[s.task.split] = lag.Progress{Position: s.position, Time: s.readUpTo}
			}
		}
		return at
	})
	p.ShowResults()
	p.measureState(g)
	p.Life.Set(StatusRunning, "")
}

// measureState records the size of each operator's state. Tasks must be paused.
func (p *Pipeline) measureState(g *generation) {
	for n, st := range g.build.stages {
		var keys, bytes int64
		for _, t := range st.tasks {
			k, b := t.state.Size()
			keys, bytes = keys+k, bytes+b
		}
		p.Node(n).StateKeys.Store(keys)
		p.Node(n).StateBytes.Store(bytes)
	}
}
