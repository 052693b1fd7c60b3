package dataflow

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/wait"
)

// Execution is one attempt to run a plan: the goroutines, operator instances, queues and readers
// between two aborts. It is built from the last committed epoch and discarded as a whole, so no
// part needs its own rollback.
type Execution struct {
	splits  []*splitTask
	loops   []*readLoop
	wholes  []*wholeEpochs // one for each changefeed whose sinks take whole transactions
	tasks   []*task
	meters  []*stateMeter
	parties int // number of splits and tasks that answer a barrier

	sinkWatermarks sinkWatermarks

	Link *Link // nil unless the pipeline is distributed

	build  *Builder
	ctx    context.Context
	cancel context.CancelCauseFunc
	wait   sync.WaitGroup
	Failed chan struct{} // closed with the first failure
	once   sync.Once
	Cause  error // read after Failed is closed

	readsNoMore  atomic.Bool // see StopReading
	clockWarning sync.Once
	watchdogs    sync.Map // a set of *monitor.Watchdog

	open atomic.Pointer[barrierRequest] // the latest barrier, which the tasks answer
}

// errAborted cancels the goroutines of an execution.
var errAborted = errors.New("the epoch was aborted")

var errStillWaiting = errors.New("still waiting")

// Run starts the goroutines.
func (ex *Execution) Run() {
	for _, l := range ex.loops {
		ex.start(ex.watched(l.run, ex.chainsOf(l)...))
	}
	for _, t := range ex.tasks {
		ex.start(ex.watched(t.run, t.chain))
	}
	for _, w := range ex.build.pollers {
		ex.start(w.run)
	}
	ex.startInquiries()
	if ex.Link != nil {
		ex.start(ex.Link.run)
	}
}

// Build builds an execution that reads the given splits of each source.
func Build(ctx context.Context, env Env, splits map[*dsl.Node][]Split) (*Execution, error) {
	ex := &Execution{Failed: make(chan struct{})}
	ex.ctx, ex.cancel = context.WithCancelCause(ctx)
	ex.build = NewBuilder(ex.ctx, env)
	if err := ex.assemble(env.Plan, splits); err != nil {
		ex.cancel(errAborted)
		return nil, errors.Join(err, ex.build.Close())
	}
	env.Progress.DiscardResults()
	for n, gauges := range ex.build.watermarks {
		env.Progress.Node(n).Watermarks.Store(&gauges)
	}
	for n, st := range ex.build.stages {
		ex.meters = append(ex.meters, newStateMeter(env.Progress.Node(n), st.tasks))
	}
	ex.MeasureState()
	return ex, nil
}

func (ex *Execution) assemble(p *plan.Plan, splits map[*dsl.Node][]Split) error {
	ex.build.began = time.Now().UnixMicro()
	ex.build.env.Unread.begin()
	ex.Link = ex.build.newLink()
	ex.build.arrival = newArrivalClock(splits, p.Tables, ex.build.env.Progress)
	ex.build.makeStages(splits)
	ex.build.time = ex.build.newSharedTime()
	ex.build.setFloors()
	if err := ex.Link.openInlets(); err != nil {
		return err
	}
	streams := map[*dsl.Node]*joinedStreams{} // by source
	for _, f := range p.Sources {
		streams[f.Head] = &joinedStreams{}
		if err := ex.addSource(f, splits[f.Head], streams[f.Head]); err != nil {
			return err
		}
	}
	for source, of := range streams {
		sources := p.JoinedStreams(source)
		for _, t := range ex.splits {
			if sources[t.node] {
				of.seen = append(of.seen, &t.time.seen)
			}
		}
		of.seen = append(of.seen, ex.Link.seenElsewhere(sources)...)
	}
	paused := p.PausedFor()
	for _, t := range ex.splits {
		for _, n := range paused[t.node] {
			t.awaits = append(t.awaits, ex.build.stages[n].lookup)
		}
	}
	for _, feed := range ex.build.env.Changefeeds {
		if err := ex.addChangefeed(feed, splits); err != nil {
			return err
		}
	}
	ex.prepareInquiries(splits)
	ex.build.time.track(ex.splits)
	ex.build.env.Quiet.resume(ex.build.env.Shard, ex.build.time.sources)
	scans := ex.build.newKeyScans()
	for _, f := range p.Stages {
		for _, t := range ex.build.stages[f.Head].tasks {
			t.sweeps = sweeps{scans: scans, done: map[int32]uint64{}}
			if err := ex.build.keyedTask(t, f); err != nil {
				return err
			}
			t.openBarrier, t.changelog = ex.open.Load, ex.build.env.NewWriter(ex.ctx)
			t.waiting = newWaitingResults(p, t.node, ex.build.time)
			ex.tasks = append(ex.tasks, t)
		}
	}
	ex.carryWatermarks()
	ex.Link.resume(ex.splits, ex.sinkWatermarks)
	ex.parties = len(ex.splits) + len(ex.tasks)
	return nil
}

// addSource adds the tasks that read the splits of a source.
func (ex *Execution) addSource(f *plan.Fragment, splits []Split, streams *joinedStreams) error {
	files := newSuccession(ex.build.env.Plan, f.Head, splits)
	if ex.build.tasksFor(f.Head, splits) < len(splits) {
		tasks, err := ex.build.sharedTasks(f, splits, files)
		for _, t := range tasks {
			t.siblings = len(tasks)
			ex.splits = append(ex.splits, t.splitTask)
			t.loop = &readLoop{task: t}
			ex.loops = append(ex.loops, t.loop)
		}
		return err
	}
	for _, s := range splits {
		t, err := ex.build.split(f, s, streams)
		if err != nil {
			return err
		}
		t.file, t.siblings = files.join(s), len(splits)
		ex.splits = append(ex.splits, t)
		if t.reader != nil {
			t.loop = &readLoop{task: t}
			ex.loops = append(ex.loops, t.loop)
		}
	}
	return nil
}

func (ex *Execution) start(run func(context.Context) error) {
	ex.wait.Go(func() {
		err := run(ex.ctx)
		if err != nil && ex.ctx.Err() == nil {
			ex.fail(err)
		}
	})
}

// fail ends the execution with its first failure.
func (ex *Execution) fail(err error) {
	ex.once.Do(func() {
		ex.Cause = err
		close(ex.Failed)
		ex.cancel(errAborted)
	})
}

// Stop ends all goroutines and releases what they used. Nothing that they wrote
// since the last commit may be used after it.
func (ex *Execution) Stop() error {
	ex.cancel(errAborted)
	ex.wait.Wait()
	ex.build.env.Quiet.keep(ex.build.env.Shard, ex.splits, ex.build.time)
	for _, t := range ex.tasks {
		t.finalizeState()
	}
	for _, m := range ex.meters {
		m.count()                    // an aborted epoch has read the disk too
		m.stats.Migration.Store(nil) // the next execution can have other partitions
	}
	return ex.build.Close()
}

// Drained reports whether every split has caught up, and all that other shards have sent is here.
func (ex *Execution) Drained() bool {
	return ex.Link.complete() && !slices.ContainsFunc(ex.splits, func(s *splitTask) bool { return !s.drained.Load() })
}

// Ended reports whether every split is bounded and was read to its end. A distributed pipeline has no end.
func (ex *Execution) Ended() bool {
	return ex.Link == nil && !slices.ContainsFunc(ex.splits, func(s *splitTask) bool { return !s.ended.Load() })
}

// Barrier injects the barrier of e into every split and waits for all splits and tasks to report.
func (ex *Execution) Barrier(e *Epoch) (*Acks, error) {
	ex.BeginBarrier(e)
	return ex.EndBarrier()
}

// BeginBarrier is the first half of Barrier. The splits put no further row into the epoch.
func (ex *Execution) BeginBarrier(e *Epoch) {
	acks := newAcks(ex.parties, ex.build.input.next(ex.build.pace.limit()))
	acks.input = ex.build.input
	ex.build.input = acks.nextInput
	acks.EndFlush = e.EndFlush
	ex.build.stirred.on.Store(false) // now, since a split reads on as soon as it has reported
	ex.readClock(e)
	e.inquiry = ex.newEpochInquiry(e)
	if acks.splits = len(ex.splits); acks.splits == 0 {
		close(acks.splitsComplete)
	}
	ex.open.Store(&barrierRequest{e, acks})
	for _, l := range ex.loops {
		l.injectBarrier(e, acks)
	}
}

// EndBarrier is the second half of Barrier. In a distributed pipeline, the caller must first pass the epoch's input to
// Link.Accept.
func (ex *Execution) EndBarrier() (*Acks, error) {
	req := ex.open.Load()
	acks := req.acks
	ex.Link.passBarrier(req.epoch)
	if err := ex.awaitTasks(acks); err != nil {
		return nil, err
	}
	ex.build.hasOutput.on.Store(false)
	ex.build.hasCorrections.on.Store(false)
	ex.reportWaiting(acks)
	ex.reportSinkWatermarks(acks)
	return acks, nil
}

// await waits for done, or for the end of the execution. It returns errStillWaiting at a tick.
func (ex *Execution) await(done <-chan struct{}, tick <-chan time.Time) error {
	select {
	case <-tick:
		return errStillWaiting
	case <-done:
		return nil
	case <-ex.Failed:
		return ex.Cause
	case <-ex.ctx.Done():
		// Canceled by a failure, or externally, as by the stop timeout.
		if wait.Ready(ex.Failed) {
			return ex.Cause
		}
		return context.Cause(ex.ctx)
	}
}

// HasRows reports whether any split has read rows since the last barrier, or another shard waits for
// the epoch. It is only a hint.
func (ex *Execution) HasRows() bool {
	return ex.Link.due() || slices.ContainsFunc(ex.splits, func(s *splitTask) bool { return s.dirty.Load() })
}

// MeasureState records the size of each operator's state. Tasks must be paused.
func (ex *Execution) MeasureState() {
	for _, m := range ex.meters {
		m.measure()
	}
	ex.build.showMigrations()
}

// WatermarkAt returns the event time before which no row will reach a node.
func (ex *Execution) WatermarkAt(n *dsl.Node) int64 {
	return monitor.LeastOpenWatermark(ex.build.watermarks[n])
}

// EndSpans ends the spans of the open epoch. The execution must have stopped.
func (ex *Execution) EndSpans() {
	for _, s := range ex.splits {
		s.chain.spans.Barrier()
	}
	for _, t := range ex.tasks {
		t.chain.spans.Barrier()
	}
}

// PrepareBackfill prepares a backfill or a rewind's replay, which must end where an earlier execution has been. final returns the least watermark
// with which a split ends, and whether the split then sends MaxTime. limit returns the highest watermark that an operator gets.
func (ex *Execution) PrepareBackfill(final func(source *dsl.Node, split string) (watermark int64, release bool), limit func(*dsl.Node) int64) {
	ex.build.env.Unread = nil
	for _, s := range ex.splits {
		watermark, release := final(s.node, s.split.ID)
		s.time.final, s.backfilling = watermark, true
		s.releasable.Store(release)
		for i := 0; s.shared != nil && i < len(s.shared.all); i++ {
			split := &s.shared.all[i]
			split.finalWatermark, split.releasable = final(s.node, split.id)
		}
	}
	for _, t := range ex.tasks {
		t.limit = limit(t.node)
		t.clock.backfills = true
	}
}

// LimitTables caps the table watermark of each temporal join at the time that until returns. Stream rows from that time on keep
// waiting, however far the tables have come.
func (ex *Execution) LimitTables(until func(*dsl.Node) int64) {
	for _, t := range ex.tasks {
		if plan.EmitsByWatermark(t.node) {
			t.tablesLimit = until(t.node)
		}
	}
}

// CaughtUp reports whether a sink has the results of all rows that its sources held when the execution began. In a distributed
// pipeline that is known only for a sink that takes a changefeed's whole transactions, and only in a whole epoch.
func (ex *Execution) CaughtUp(sink *dsl.Node, acks *Acks) bool {
	if len(acks.Unfinished) > 0 || ex.Link != nil && !sink.TakesWholeTransactions() {
		return false
	}
	before := plan.UpstreamOf(ex.build.env.Plan.Graph, []*dsl.Node{sink})
	holdsRows := func(t *task) bool { return !t.held.loaded() && slices.Contains(before, t.node) }
	if ex.clockIsBehind(before) || slices.ContainsFunc(ex.tasks, holdsRows) {
		return false
	}
	return !slices.ContainsFunc(acks.Splits, func(r SplitReport) bool { return !r.Loaded && slices.Contains(before, r.Node) })
}
