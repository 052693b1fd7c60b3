package engine

import (
	"cmp"
	"context"
	"errors"
	"log/slog"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/internal/vfs"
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
	p      *Pipeline
	script *dataflow.Script
	g      *dataflow.Execution
	loaded bool // the first epoch, which loads the tables, has committed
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
func OpenTrial(ctx context.Context, o TrialOptions) (t *Trial, err error) {
	if err := runOnStartHooks(ctx, o.Graph); err != nil {
		return nil, err
	}
	t, parallelism := &Trial{script: dataflow.NewScript(o.Graph, o.Sink, o.RowByRow, o.Seed)}, 1
	if o.Seed != 0 {
		parallelism = 2
	}
	logger := cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if t.p, err = Open(Options{Graph: t.script.Graph, StateDir: "/state", FS: vfs.Memory(), Parallelism: parallelism, Logger: logger}); err != nil {
		return nil, err
	}
	t.p.shard.UseMemoryLog()
	if err := t.restart(ctx); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

// Rows gives a source rows for the next epoch. They are copied.
func (t *Trial) Rows(source string, b *columnar.Batch) error { return t.script.AddRows(source, b) }

// Advance advances a source's event time, as a row of that time in every partition would.
func (t *Trial) Advance(source string, to int64) { t.script.Advance(source, to) }

// Epoch processes and commits the input supplied since the last call. Like a Pipeline, it retries
// after a crash or an operator failure, but not after the outage of a lookup. It adds epochs while an operator has steps left.
func (t *Trial) Epoch(ctx context.Context, crash Crash) error {
	if crash == BeforeEpoch {
		if err := t.restart(ctx); err != nil {
			return err
		}
	}
	for {
		committed, err := t.epoch(ctx, crash)
		if err == nil && !t.p.shard.Unfinished() {
			return nil
		}
		if err == nil {
			continue
		}
		if errors.Is(err, errCrash) {
			if err := t.restart(ctx); err != nil || committed && !t.p.shard.Unfinished() {
				return err
			}
			crash = NoCrash
			continue
		}
		if errors.As(err, new(*dataflow.Outage)) {
			return err // a run would wait for the service for ever
		}
		if err := errors.Join(t.g.Stop(), t.p.shard.AfterFailure(ctx, err)); err != nil {
			return err
		}
		if err := t.build(ctx); err != nil {
			return err
		}
	}
}

// Withheld reports whether an operator has had late rows, and whether it has results that wait for the watermark.
func (t *Trial) Withheld(operator string) (late, waiting bool) {
	for _, f := range t.p.shard.Plan.Stages {
		if n := f.Head; n.Name == operator {
			return t.p.shard.Progress.Node(n).Late.Load() > 0, t.g.AwaitsWatermark(n)
		}
	}
	return false, false
}

// errCrash signals a simulated crash.
var errCrash = errors.New("the trial crashes here")

// epoch makes one attempt at an epoch.
func (t *Trial) epoch(ctx context.Context, crash Crash) (committed bool, err error) {
	s := t.p.shard
	e := s.NextEpoch()
	acks, err := t.script.Play(ctx, e)
	if err != nil {
		return false, err
	}
	if crash == BeforeCommit {
		return false, errCrash
	}
	if err := s.CommitIfNeeded(ctx, acks); err != nil {
		return false, err
	}
	t.loaded = true
	if crash == AfterCommit {
		return true, errCrash
	}
	s.Commits.Announce(e)
	return true, t.script.Resume(e)
}

// restart recovers from the log, as a process does after a crash.
func (t *Trial) restart(ctx context.Context) error {
	if t.g != nil {
		if err := t.g.Stop(); err != nil {
			return err
		}
	}
	if err := t.p.shard.Crash(ctx); err != nil {
		return err
	}
	return t.build(ctx)
}

// build creates the next execution.
func (t *Trial) build(ctx context.Context) error {
	splits, err := t.p.shard.Discover(ctx)
	if err != nil {
		return err
	}
	if t.g, err = t.p.shard.Build(ctx, splits); err != nil {
		return err
	}
	return t.script.Begin(t.g, t.loaded)
}

// Close ends the trial.
func (t *Trial) Close() error {
	var errs []error
	if t.g != nil {
		errs = append(errs, t.g.Stop())
	}
	return errors.Join(append(errs, t.p.shard.State.Close(), t.p.Close())...)
}
