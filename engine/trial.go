package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
)

// TrialOptions say what a Trial runs and in which order. Graph and Sink are required.
type TrialOptions struct {
	Graph *dsl.Graph
	// Sink makes what takes the rows of a sink; the pipeline's own is never opened. They have
	// the schema n.ChangeSchema.
	Sink func(n *dsl.Node) connectors.AfterCommitSink
	// RowByRow hands each row over in a batch of its own.
	RowByRow bool
	// Seed, if not 0, spreads the rows of each source over several partitions, and lets
	// partitions and tasks take turns at random. The same seed gives the same run.
	Seed   uint64
	Logger *slog.Logger // default: nothing is logged
}

// Trial runs a graph on rows that are handed to it, an epoch at a time, on a log in memory
// and without a clock.
//
// The simple way to try a pipeline is a Pipeline over a log in memory. Then every epoch
// takes milliseconds, a source that is silent holds windows open until it counts as idle,
// and which row comes first is up to the scheduler. A Trial has the parts of a Pipeline
// (chains, exchanges, tasks, state, the commit and the restart from what it wrote), but
// one goroutine that gives them their turns. So it waits for nothing and can be repeated.
//
// What it leaves out: the formats and connectors of sources and sinks, idle sources, the
// end of bounded ones, `max_ahead`, `max_skew` and checkpoints.
type Trial struct {
	p       *Pipeline
	r       *coordinator
	g       *generation
	log     *memoryLog
	sources map[string]*trialSource
	each    int        // rows per piece; 0 is all
	rng     *rand.Rand // nil: pieces in their order
	chunks  int        // given so far
}

// Crash is a moment at which an epoch of a Trial loses all that is in memory.
type Crash uint8

// The moments.
const (
	NoCrash      Crash = iota
	BeforeEpoch        // when nothing is open
	BeforeCommit       // when all rows of the epoch have been processed
	AfterCommit        // before the operators know of the commit
)

// trialPartitions is into how many partitions a seed spreads the rows of a source.
const trialPartitions = 3

// OpenTrial prepares a trial. Close it.
func OpenTrial(ctx context.Context, o TrialOptions) (*Trial, error) {
	t := &Trial{log: &memoryLog{}, sources: map[string]*trialSource{}}
	partitions, parallelism := 1, 1
	if o.RowByRow {
		t.each = 1
	}
	if o.Seed != 0 {
		t.rng = rand.New(rand.NewPCG(o.Seed, 0))
		partitions, parallelism = trialPartitions, 2
	}
	g, err := t.graph(&o, partitions)
	if err != nil {
		return nil, err
	}
	logger := cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if t.p, err = Open(Options{Graph: g, StateDir: "/state", FS: vfs.NewMem(), Parallelism: parallelism, Logger: logger}); err != nil {
		return nil, err
	}
	t.p.writer, t.p.member, t.p.exchangeBytes = t.log, &client.Generation{}, unbounded
	t.r = &coordinator{p: t.p, ctx: ctx, owned: true}
	if err := t.restart(ctx); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

// graph is the graph with sources and sinks of the trial's.
func (t *Trial) graph(o *TrialOptions, partitions int) (*dsl.Graph, error) {
	g := *o.Graph
	g.Options.Checkpoint, g.Options.MaxSkew = 0, 0
	g.Nodes = nil
	copies, rising, tables := map[*dsl.Node]*dsl.Node{nil: nil}, needRising(o.Graph), newPlan(o.Graph).tables
	for _, original := range o.Graph.Nodes {
		n := *original
		n.Inputs = make([][]dsl.Edge, len(original.Inputs))
		for i, edges := range original.Inputs {
			for _, e := range edges {
				n.Inputs[i] = append(n.Inputs[i], dsl.Edge{From: copies[e.From], Port: e.Port})
			}
		}
		switch n.Kind {
		case dsl.Source:
			n.Record = nil // the rows that are handed over have all columns
			if n.EventTime != nil {
				times := *n.EventTime
				times.Idle, times.MaxAhead = 0, 0
				n.EventTime = &times
			}
			spread := partitions
			if tables[original] {
				spread = 1 // of changes that the streams have passed, only a partition keeps the order
			}
			src := newTrialSource(&n, spread)
			src.rising = rising[original]
			if t.rng != nil {
				src.start = t.rng.IntN(spread)
			}
			t.sources[n.Name] = src
			n.Source = &connectors.SourcePlan{Schema: n.Schema, New: func(connectors.Env, []string) (connectors.Source, error) { return src, nil }}
		case dsl.Sink:
			n.Schema = n.ChangeSchema()
			n.Sink = &connectors.SinkPlan{AfterCommit: func(connectors.Env) (connectors.AfterCommitSink, error) { return o.Sink(original), nil }}
		}
		copies[original] = &n
		g.Nodes = append(g.Nodes, &n)
	}
	return &g, nil
}

// needRising finds the sources whose rows reach an operator with RisingTimes.
func needRising(g *dsl.Graph) map[*dsl.Node]bool {
	rising := map[*dsl.Node]bool{}
	for _, n := range slices.Backward(g.Nodes) {
		if n.Kind != dsl.Operator || !n.Op.RisingTimes && !rising[n] {
			continue
		}
		for _, e := range slices.Concat(n.Inputs...) {
			rising[e.From] = true
		}
	}
	return rising
}

// Rows gives a source rows for the next epoch. They are copied.
func (t *Trial) Rows(source string, b *columnar.Batch) error {
	s := t.sources[source]
	if t.rng != nil {
		return s.spread(&t.chunks, b)
	}
	s.add(&t.chunks, b, t.each)
	return nil
}

// Advance moves a source's event time on, as a row of that time would in every partition.
func (t *Trial) Advance(source string, to int64) { t.sources[source].advance(&t.chunks, to) }

// Epoch runs what was given since the last one, and commits it. After a crash, or when a
// row fails in an operator's code, it runs again as in a Pipeline.
func (t *Trial) Epoch(ctx context.Context, crash Crash) error {
	if crash == BeforeEpoch {
		if err := t.restart(ctx); err != nil {
			return err
		}
	}
	for {
		committed, err := t.epoch(ctx, crash)
		if err == nil {
			return nil
		}
		if errors.Is(err, errCrash) {
			if err := t.restart(ctx); err != nil || committed {
				return err
			}
			crash = NoCrash
			continue
		}
		if err := errors.Join(t.g.stop(), t.r.afterFailure(err)); err != nil {
			return err
		}
		if err := t.build(ctx); err != nil {
			return err
		}
	}
}

// errCrash ends an epoch that crashes as it was asked to.
var errCrash = errors.New("the trial crashes here")

// epoch is one try.
func (t *Trial) epoch(ctx context.Context, crash Crash) (committed bool, err error) {
	for s := nextSplit(t.g.splits, t.rng); s != nil; s = nextSplit(t.g.splits, t.rng) {
		if at := s.reader.(*trialReader).next().reached; at != columnar.MinTime {
			s.clock.observe([]int64{at}, []int64{0})
		}
		if err := s.step(ctx, ctx); err != nil {
			return false, err
		}
		if err := t.work(t.turns()); err != nil {
			return false, err
		}
		if ctx.Err() != nil {
			return false, context.Cause(ctx)
		}
	}
	for _, s := range t.g.splits {
		if s.table != nil { // it has been read to its end, and time does not pass
			s.table.quiet, s.clock.atEndSince = 0, time.Unix(0, 0)
		}
	}
	e := newEpoch(t.p.last.number.Load() + 1)
	acks := newBarrierAcks(t.g.parties)
	t.g.open.Store(&barrierRequest{e, acks})
	for _, s := range t.g.splits {
		if err := s.endEpoch(t.g.open.Load()); err != nil {
			return false, err
		}
	}
	if err := t.work(everything); err != nil {
		return false, err
	}
	if crash == BeforeCommit {
		return false, errCrash
	}
	if err := t.r.commitIfNeeded(e, acks); err != nil {
		return false, err
	}
	if crash == AfterCommit {
		return true, errCrash
	}
	t.p.last.unannounced = false
	close(e.decided)
	for _, task := range t.g.tasks {
		if err := task.startEpoch(ctx, e); err != nil {
			return true, err
		}
	}
	return true, nil
}

// everything is more messages than there are.
const everything = 1 << 62

// turns is how many messages tasks may take before the next rows are read.
func (t *Trial) turns() int {
	if t.rng == nil {
		return everything
	}
	return t.rng.IntN(4)
}

// work lets tasks take messages, most of them in the order of the graph.
func (t *Trial) work(messages int) error {
	for ; messages > 0; messages-- {
		worked, err := t.takeTurn()
		if !worked || err != nil {
			return err
		}
	}
	return nil
}

// takeTurn lets one task take one message; false: there is none.
func (t *Trial) takeTurn() (bool, error) {
	first, sender := 0, 0
	if t.rng != nil && len(t.g.tasks) > 0 {
		first, sender = t.rng.IntN(len(t.g.tasks)), t.rng.IntN(1<<16)
	}
	for i := range t.g.tasks {
		task := t.g.tasks[(first+i)%len(t.g.tasks)]
		from, m, aligned, ok := task.inbox.poll(sender)
		if !ok {
			continue
		}
		err := task.handle(from, m)
		if err == nil && aligned {
			err = task.report(t.g.open.Load())
		}
		return true, err
	}
	return false, nil
}

// restart begins as a process does that has crashed: from what the log holds.
func (t *Trial) restart(ctx context.Context) error {
	p := t.p
	if t.g != nil {
		if err := t.g.stop(); err != nil {
			return err
		}
	}
	if err := errors.Join(t.log.abort(ctx), p.backend.closeStates()); err != nil {
		return err
	}
	last := newSplitsLog()
	err := t.log.replay(p.plan.splitsTopic(), func(r memoryRecord) error { return last.apply(r.key, r.value) })
	if err != nil {
		return err
	}
	p.options.FS = vfs.NewMem()
	if err := p.loadEpoch(last); err != nil {
		return err
	}
	p.last.number.Store(last.epoch.Epoch)
	p.uncommitted.Store(0)
	p.last.unannounced = false
	if err := t.restoreStates(); err != nil {
		return err
	}
	if err := p.recoverSinks(ctx); err != nil {
		return err
	}
	return t.build(ctx)
}

func (t *Trial) restoreStates() error {
	p := t.p
	if err := p.backend.openStates(); err != nil {
		return err
	}
	owners := map[string]*keyedState{}
	for _, k := range p.backend.states {
		owners[p.last.stableName(k.node)] = k
		if err := p.backend.makeTasks(k); err != nil {
			return fmt.Errorf("load state of operator %s: %w", k.node.Name, err)
		}
	}
	return t.log.replay(p.plan.changelogTopic(), func(r memoryRecord) error { return restore(owners, r.TopicPartition, r.key, r.value) })
}

// build makes the generation of the next epochs.
func (t *Trial) build(ctx context.Context) error {
	splits, err := t.p.discover(ctx)
	if err != nil {
		return err
	}
	if t.g, err = t.p.buildGeneration(ctx, splits); err != nil {
		return err
	}
	for _, s := range t.g.splits {
		if err := s.sendWatermark(); err != nil {
			return err
		}
	}
	return nil
}

// Close ends the trial.
func (t *Trial) Close() error {
	var errs []error
	if t.g != nil {
		errs = append(errs, t.g.stop())
	}
	return errors.Join(append(errs, t.p.backend.closeStates(), t.p.Close())...)
}
