package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
)

// TrialOptions configures a Trial. Graph and Sink are required.
type TrialOptions struct {
	Graph *dsl.Graph
	// Sink creates the substitute for a sink, which receives rows of n.ChangeSchema.
	Sink func(n *dsl.Node) connectors.AfterCommitSink
	// RowByRow sends each row in a separate batch.
	RowByRow bool
	// Seed, if not 0, spreads the rows of each source over several partitions, and lets
	// partitions and tasks take turns at random. The same seed gives the same run.
	Seed   uint64
	Logger *slog.Logger // default: nothing is logged
}

// Trial runs a graph deterministically on supplied rows, one epoch at a time, in memory.
//
// With a real Pipeline, each epoch takes milliseconds, a silent source holds windows open until
// it is idle, and the scheduler decides the row order. A Trial uses the same chains, exchanges,
// tasks, state, commit and recovery, but drives them from one goroutine and never waits.
//
// It does not cover formats, connectors, idle sources, the end of bounded input, `max_ahead`,
// `max_skew` or checkpoints.
type Trial struct {
	p       *Pipeline
	r       *coordinator
	g       *generation
	log     *memoryLog
	sources map[string]*trialSource
	each    int        // rows per chunk; 0 means all
	rng     *rand.Rand // nil reads chunks in order
	chunks  int        // number supplied so far
	loaded  bool       // the first epoch, which loads the tables, has committed
}

// Crash is a point in an epoch at which a Trial simulates a process crash.
type Crash uint8

// The crash points.
const (
	NoCrash      Crash = iota
	BeforeEpoch        // when nothing is open
	BeforeCommit       // when all rows of the epoch have been processed
	AfterCommit        // before the operators know of the commit
)

// OpenTrial prepares a trial. The caller must Close it.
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
	if t.p, err = Open(Options{Graph: g, StateDir: "/state", FS: vfs.Memory(), Parallelism: parallelism, Logger: logger}); err != nil {
		return nil, err
	}
	t.p.writer, t.p.member, t.p.exchangeBytes = t.log, newTenure(&client.Generation{}), exchange.Unbounded
	t.r = &coordinator{p: t.p, ctx: ctx, owned: true}
	if err := t.restart(ctx); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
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

// Advance advances a source's event time, as a row of that time in every partition would.
func (t *Trial) Advance(source string, to int64) { t.sources[source].advance(&t.chunks, to) }

// Epoch processes and commits the input supplied since the last call. Like a Pipeline, it retries
// after a crash or an operator failure.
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

// errCrash signals a simulated crash.
var errCrash = errors.New("the trial crashes here")

// epoch makes one attempt at an epoch.
func (t *Trial) epoch(ctx context.Context, crash Crash) (committed bool, err error) {
	if err := t.readWholeTables(ctx); err != nil {
		return false, err
	}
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
	t.loaded = true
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

// restart recovers from the log, as a process does after a crash.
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
	err := t.log.replay(p.plan.SplitsTopic(), func(r memoryRecord) error { return last.apply(r.key, r.value) })
	if err != nil {
		return err
	}
	p.options.FS = vfs.Memory()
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
	return t.log.replay(p.plan.ChangelogTopic(), func(r memoryRecord) error { return restore(owners, r.TopicPartition, r.key, r.value) })
}

// build creates the next generation.
func (t *Trial) build(ctx context.Context) error {
	splits, err := t.p.discover(ctx)
	if err != nil {
		return err
	}
	if t.g, err = t.p.buildGeneration(ctx, splits); err != nil {
		return err
	}
	for _, task := range t.g.tasks {
		if !t.loaded {
			break
		}
		if err := task.stopAwaiting(); err != nil {
			return err
		}
	}
	for _, s := range t.g.splits {
		s.lane, s.awaits, s.chain.loaded = nil, nil, true // nothing waits, and an epoch reads all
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
