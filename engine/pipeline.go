// Package engine runs pipelines with exactly-once semantics over a Kafka-compatible log. It
// divides a graph into tasks, moves batches between them, and commits each epoch's output, state
// changes and input positions in one transaction.
package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/spans"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/client"
)

// Options configures a Pipeline. Graph, Cluster and StateDir are required.
type Options struct {
	Graph   *dsl.Graph
	Cluster client.Cluster
	// StateDir keeps the worker's state between runs. One process at a time.
	StateDir string
	FS       vfs.FS    // default the operating system's
	Stdout   io.Writer // of the stdout sink; default os.Stdout
	// Dir is the base of relative paths in the pipeline; default the working directory.
	Dir string
	// Worker names this worker among those of the pipeline; default "0".
	Worker string
	// Principal is this process's "User:name", if known. It only appears in ACL error messages.
	Principal string
	// State permits a changed pipeline to drop or rebuild state; nil permits neither.
	State *StatePolicy
	// Parallelism is the number of tasks per keyed operator; default GOMAXPROCS.
	Parallelism int
	// AtLeastOnce disables transactions: a crash repeats output and state changes since the last
	// commit. It is meant for benchmarks and for clusters without transactions.
	AtLeastOnce bool
	// SessionTimeout is the time without heartbeats before a standby takes over; default
	// DefaultSessionTimeout. It is doubled while the brokers refuse it.
	SessionTimeout time.Duration
	// Epoch, if not 0, overrides the pipeline's options.epoch_max.
	Epoch  time.Duration
	Logger *slog.Logger // default slog.Default()
	// TracerProvider, if not nil, receives spans for epochs and sampled records. Trace contexts
	// reach the sinks without it.
	TracerProvider trace.TracerProvider
}

// Pipeline runs a graph exactly once over a log.
//
// A pipeline that only commits offsets restarts with state and output that are ahead of them.
// Pipeline instead divides its input into epochs, each one transaction of the log. An epoch's
// output, changelog records, input positions and watermarks become visible together or not at
// all. The engine needs nothing else from the log.
//
// Invariants:
//
//  1. One epoch is open at a time. It commits or aborts as a whole, for every task.
//  2. Only the worker that initialized the transactional ID last can commit, and only while the
//     group accepts its offsets.
//  3. State changes become final, and may reach the disk, only after their epoch has committed.
//  4. After an abort every operator instance is new and every reader at its committed position.
//  5. An in-doubt epoch is neither applied nor rolled back until the transaction coordinator has
//     resolved it.
type Pipeline struct {
	*job
	writer  writer
	group   *membership // nil in a trial and a replay
	member  *tenure
	attempt uint64 // identifies the latest take-over; see fencing.go
	last    *committedEpoch
	backend *stateBackend

	sources   map[*dsl.Node]connectors.Source
	sinks     map[*dsl.Node]*sharedSink
	isolation map[*dsl.Node]*isolation

	// Review and rebuild of state after the pipeline file has changed.
	rebuilding []*dsl.Node // operators whose state must be rebuilt first
	reloading  []*dsl.Node // operators that must load their tables first
	refreshes  []*refresh  // sinks that must get their whole table first

	// How bounded input ends; see endofinput.go.
	ledgers          *ledgers  // of the latest generation
	tentative        bool      // the open epoch changes no operator's state
	releasedAdvanced time.Time // see advanceReleased

	exchangeBytes int64 // the constant, or less in a test

	// The open epoch.
	rejected    *rejections
	limits      epochLimits
	times       commitTimes
	wakeup      wait.Signal
	uncommitted atomic.Int64 // bytes written
	refresh     bool         // it commits all positions, changed or not

	*monitor.Progress
	spans *spans.Recorder // nil without a TracerProvider, and in a replay
}

// job is the configuration and the log client that all parts of a Pipeline share.
type job struct {
	options  Options
	settings dsl.Options
	plan     *plan.Plan
	logger   *slog.Logger
	client   *client.Client
	readOnly bool // set in a preview: another process may be running the pipeline

	warnedTopics *sync.Map // set of the topics whose cleanup policy was reported
}

// errStopped ends a run that was asked to end.
var errStopped = errors.New("stopped")

// Open opens a pipeline's sources and its sinks outside the log. The caller must Close it.
func Open(o Options) (*Pipeline, error) {
	o.setDefaults()
	p := newPipeline(o)
	p.spans = spans.New(o.TracerProvider, o.Graph.Name)
	if err := p.openConnectors(); err != nil {
		return nil, errors.Join(err, p.closeConnectors())
	}
	return p, nil
}

// newPipeline returns a pipeline without sources and sinks. o must have its defaults set.
func newPipeline(o Options) *Pipeline {
	j := &job{
		options: o, settings: o.Graph.Options, plan: plan.New(o.Graph), logger: o.Logger.With("pipeline", o.Graph.Name),
		client: client.New(o.Cluster, client.Options{Logger: o.Logger}), warnedTopics: &sync.Map{},
	}
	last := newCommittedEpoch(j.plan)
	p := &Pipeline{
		job: j, last: last, backend: &stateBackend{job: j, last: last}, wakeup: wait.NewSignal(),
		sources: map[*dsl.Node]connectors.Source{}, isolation: map[*dsl.Node]*isolation{},
		rejected: newRejections(), limits: newEpochLimits(o.Epoch, uncommittedMax(o.Graph.Options)),
		exchangeBytes: exchangeBytes, Progress: monitor.NewProgress(o.Graph, j.logger),
	}
	for _, n := range o.Graph.Nodes {
		p.isolation[n] = &isolation{skip: map[string]error{}}
	}
	return p
}

func (o *Options) setDefaults() {
	if o.FS == nil {
		o.FS = vfs.OS()
	}
	if o.Stdout == nil {
		o.Stdout = os.Stdout
	}
	o.State = cmp.Or(o.State, &StatePolicy{})
	o.Worker = cmp.Or(o.Worker, "0")
	o.SessionTimeout = cmp.Or(o.SessionTimeout, DefaultSessionTimeout)
	o.Parallelism = cmp.Or(o.Parallelism, runtime.GOMAXPROCS(0))
	o.Logger = cmp.Or(o.Logger, slog.Default())
	o.Epoch = cmp.Or(o.Epoch, o.Graph.Options.EpochMax)
}

func (j *job) env(n *dsl.Node) connectors.Env {
	env := connectors.Env{
		Pipeline: j.plan.Graph.Name, Node: n.Name, Dir: j.options.Dir, Stdout: j.options.Stdout,
		Logger: j.logger.With("node", n.Name), Endless: !j.plan.Graph.Bounded(),
	}
	if n.Record != nil {
		env = env.WithService(connectors.RecordParts(n.Record.Want))
	}
	return env.WithService(j.options.Cluster)
}

func (p *Pipeline) openConnectors() error {
	for _, f := range p.plan.Sources {
		src, err := f.Head.Source.New(p.env(f.Head), plan.SourceColumns(f.Head))
		if err != nil {
			return fmt.Errorf("open source %s: %w", f.Head.Name, err)
		}
		p.sources[f.Head] = src
		p.AddSource(f.Head, src)
	}
	sinks, err := openSinks(p.plan.Graph, p.env)
	p.sinks = sinks
	return err
}

func (p *Pipeline) closeConnectors() error {
	var errs []error
	for n, src := range p.sources {
		if err := src.Close(); err != nil {
			errs = append(errs, fmt.Errorf("close source %s: %w", n.Name, err))
		}
	}
	return errors.Join(append(errs, closeSinks(p.sinks))...)
}

// Run takes the pipeline over and runs it until its bounded sources have ended
// or ctx is done; in both cases it commits the last epoch and returns nil. Any
// other end is an error, with nothing of the open epoch visible.
//
// When ctx is done Run finishes the epoch for at most stopTimeout.
func (p *Pipeline) Run(ctx context.Context) error {
	inner, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() {
		p.wakeup.Notify()
		time.AfterFunc(stopTimeout, cancel)
	})
	defer stop()
	r := &coordinator{p: p, ctx: inner, stopping: ctx.Done()}
	stopMeasuring := p.MeasureLag(inner)
	err := r.loop()
	stopMeasuring()
	if errors.Is(err, errStopped) {
		err = nil
	}
	if err == nil {
		p.awaitVisible(inner)
	}
	err = errors.Join(err, p.release())
	p.Returned(err)
	return err
}

// Stats returns the current counters. It may be called concurrently with Run.
func (p *Pipeline) Stats() Stats {
	s := p.Progress.Snapshot()
	s.Epoch = p.last.number.Load()
	return s
}

// Status returns Stats().Status, at a fraction of the cost.
func (p *Pipeline) Status() Status { return p.Progress.Status() }

// Monitor returns the pipeline's Monitor.
func (p *Pipeline) Monitor() *Monitor { return p.Progress.Monitor }

// visibleTimeout is how long the end of a run waits for its last results to be visible.
const visibleTimeout = 5 * time.Second

// awaitVisible waits until read_committed consumers can see the run's last results.
func (p *Pipeline) awaitVisible(ctx context.Context) {
	if p.writer == nil || p.Commits.Load() == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, visibleTimeout)
	defer cancel()
	if err := p.writer.awaitVisible(ctx); err != nil {
		p.logger.Debug("readers may see the last results later", "error", err)
	}
}

// stopTimeout is how long the last epoch may take after Run was asked to end.
const stopTimeout = 30 * time.Second

// Close closes the sources and sinks. Run must have returned.
func (p *Pipeline) Close() error { return p.closeConnectors() }

// leaveTimeout is how long the end of a run tries to leave the group.
const leaveTimeout = 2 * time.Second

// release closes the writer, leaves the group, and only then closes the stores, which can be slow.
func (p *Pipeline) release() error {
	var err error
	if p.writer != nil {
		err, p.writer = p.writer.Close(), nil
	}
	if p.group != nil {
		ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
		defer cancel()
		if err := p.group.leave(ctx); err != nil {
			p.logger.Debug("could not leave the group; a standby waits for the session to expire", "error", err)
		}
		p.group = nil
	}
	return errors.Join(err, p.backend.closeStates())
}
