package engine

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"go.opentelemetry.io/otel/trace"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/copies"
	"github.com/millrace/millrace/engine/internal/intake"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/engine/internal/spans"
	"github.com/millrace/millrace/engine/internal/state"
	"github.com/millrace/millrace/engine/internal/statuslog"
	"github.com/millrace/millrace/engine/internal/upgrade"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/connectorenv"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/program/addition"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/statestore"
)

// Options configures a Pipeline. Graph, Cluster and StateDir are required.
type Options struct {
	Graph   *dsl.Graph
	Cluster client.Cluster
	// StateDir keeps the worker's state between runs. Only one process may use it at a time.
	StateDir string
	FS       vfs.FS    // default the operating system's
	Stdout   io.Writer // where the stdout sink writes; default os.Stdout
	// Dir is the base of relative paths in the pipeline; default the working directory.
	Dir string
	// File is the absolute path of the pipeline's file, if it has one. It only appears in the Overview.
	File string
	// Worker names this worker among those of the pipeline; default "0".
	Worker string
	// Console is the URL at which users reach this worker's console, if it has one. The other workers
	// learn it from the group, and name it when they are asked for one of this worker's keys.
	Console string
	// Principal is this process's "User:name", if known. It only appears in ACL error messages.
	Principal string
	// State permits a changed pipeline to drop or rebuild state; nil permits neither.
	State *StatePolicy
	// StateBudget, if not nil, replaces the budget that the pipeline's options.state_memory sets. A process with
	// several pipelines divides its memory through their budgets; see statestore.Budget.SetShare. A larger budget only
	// caches more state: epochs and buffers do not grow with it.
	StateBudget *statestore.Budget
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
	// Services, if not nil, adds to the Env of every connector, for example a codec.Registry. With
	// connectors.TemporaryLog, a bounded pipeline saves no state, and writes its tables once, at the end.
	Services Services

	// unreported is for the worker of a command that holds the pipeline: it ignores Pause and Hold, and writes no report.
	unreported bool
	copies     *copies.Set // see linkCopies
}

// Services offers connectors what the whole worker shares.
type Services interface {
	// Extend returns env with more services; see connectors.Env.WithService.
	Extend(env connectors.Env) connectors.Env
}

// DefaultSessionTimeout is the shortest session that brokers allow by default.
const DefaultSessionTimeout = 6 * time.Second

// Pipeline is one worker of a pipeline. It joins the pipeline's group, and runs the shards that the group gives it, or
// stands by. A shard runs the graph over its share of the input and the keys, in epochs. Each epoch is one transaction
// of the log: its output, state changes, input positions and watermarks become visible together or not at all.
type Pipeline struct {
	options    Options
	shard      *shard.Shard // shard 0
	intakes    *intake.Set
	streams    *streamCheck
	membership atomic.Pointer[groupMembership] // the latest
	observer   atomic.Pointer[Observer]        // of Overview; nil before its first call
	rebuilding atomic.Bool                     // see runner.rebuilding

	reporter *statuslog.Reporter // belongs to the latest Run; only that run's goroutines use it

	cutGrace, leaveTimeout time.Duration

	abandoned <-chan error // receives once a worker that Run has left behind has ended; see runUnlessStuck
}

// Open opens a pipeline's sources and its sinks outside the log. The caller must Close it.
func Open(o Options) (*Pipeline, error) {
	given := o.Graph
	o.complete(context.Background())
	p := o.newPipeline()
	if err := o.Graph.CheckResumable(); err != nil && !p.shard.Plan.Temporary {
		return nil, err
	}
	if len(given.Nodes) == len(o.Graph.Nodes) { // the caller knows only its own nodes
		p.shard.Progress.ShowAs(given)
	}
	p.options.copies.Compare()
	o.Graph.SetLogger(p.shard.Logger)
	if err := p.shard.Open(); err != nil {
		p.reportOpenFailure(err)
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

// PlanState reports what a run with these options would do with each operator's existing state.
// It requires only Graph and Cluster, changes nothing, and is safe while the pipeline runs.
// It fails as Run would if input or positions are gone, or if a source reads a table's topic as a stream.
func PlanState(ctx context.Context, o Options) ([]OperatorState, error) {
	if err := o.Graph.CheckResumable(); err != nil {
		return nil, err
	}
	o.complete(ctx)
	p := o.newPipeline()
	if err := p.streams.checkAll(ctx); err != nil {
		return nil, err
	}
	s := p.shard
	if err := s.Log.CheckSinkTopics(ctx); err != nil {
		return nil, err
	}
	if before, err := outputs.Read(ctx, o.Cluster, o.Graph.Name); err == nil { // otherwise no query reads its sinks
		for _, sink := range outputs.Of(o.Graph).Reshaped(before) {
			s.Logger.Warn(sink.ReshapeWarning(o.Graph.Name), "sink", sink.Name, "topic", sink.Topic)
		}
	}
	return upgrade.Plan(ctx, s, o.State)
}

// RefusedState returns the part of PlanState that would keep a run from starting. Unlike PlanState,
// it reads the changelog only if the pipeline has changed.
func RefusedState(ctx context.Context, o Options) ([]OperatorState, error) {
	o.complete(ctx)
	p := o.newPipeline()
	if err := p.streams.checkAll(ctx); err != nil {
		return nil, err
	}
	return upgrade.Refused(ctx, p.shard, o.State)
}

func (o *Options) setDefaults() {
	o.FS = cmp.Or(o.FS, vfs.OS())
	o.Stdout = cmp.Or[io.Writer](o.Stdout, os.Stdout)
	o.State = cmp.Or(o.State, &StatePolicy{})
	o.Worker = cmp.Or(o.Worker, "0")
	o.SessionTimeout = cmp.Or(o.SessionTimeout, DefaultSessionTimeout)
	o.Parallelism = cmp.Or(o.Parallelism, runtime.GOMAXPROCS(0))
	o.Logger = cmp.Or(o.Logger, slog.Default())
}

// newPipeline returns a pipeline whose sources and sinks are not open.
func (o *Options) newPipeline() *Pipeline {
	o.linkCopies()
	divided := o.plan()
	g, logger := divided.Graph, o.Logger.With("pipeline", o.Graph.Name)
	p, progress := &Pipeline{options: *o, cutGrace: defaultCutGrace, leaveTimeout: defaultLeaveTimeout}, monitor.NewProgress(g, logger)
	p.options.Graph = g
	progress.ShowAs(o.Graph)
	progress.Suspended = o.copies.Suspended
	s := shard.New(shard.Options{
		Version: committed.Version(divided), Shape: committed.Shape(divided),
		Stores: state.NewStores(state.StoresOptions{FS: o.FS, Dir: o.StateDir, Plan: divided, Logger: logger, Budget: o.StateBudget}),
		Plan:   divided, Client: client.New(o.Cluster, client.Options{Logger: o.Logger}), Logger: logger,
		Progress: progress, Spans: spans.New(o.TracerProvider, g.Name),
		Worker: o.Worker, Principal: o.Principal, AtLeastOnce: o.AtLeastOnce,
		EpochMax: cmp.Or(o.Epoch, o.Graph.Options.EpochMax), EpochWithoutOutput: cmp.Or(o.Epoch, o.Graph.Options.EpochWithoutOutput),
		FS: o.FS, StateDir: o.StateDir, Parallelism: o.Parallelism,
		ConnectorOf: p.connector, MayRepeat: p.mayRepeat,
	})
	s.Reads.Locate = p.locate
	p.streams = newStreamCheck(divided, s.Client)
	p.shard, p.intakes = s, intake.New(intake.Options{
		Plan: s.Plan, Client: s.Client, Logger: logger, Principal: o.Principal, AtLeastOnce: o.AtLeastOnce,
		Running: s.Log.NewFollower().Intakes, AwaitLeadership: s.Owner.Await, Connector: s.Env, ForgetOutage: progress.ForgetOutage,
		Paused: p.paused,
	})
	return p
}

// linkCopies creates new links between each source that copies many tables of a database and its sinks. env offers the
// links to those connectors.
func (o *Options) linkCopies() {
	rebuild := o.State.Rebuild
	o.copies = copies.New(o.Graph, rebuild, slices.Contains(rebuild, AllOperators), o.env)
}

// plan divides the graph into tasks. State is temporary if both the log and the input end with the run.
func (o *Options) plan() *plan.Plan {
	g := o.Graph
	_, temporary := connectors.Service[connectors.TemporaryLog](o.env(g.Nodes[0]))
	if temporary && g.Bounded() && slices.ContainsFunc(g.Nodes, plan.Keyed) {
		return plan.NewTemporary(g, false)
	}
	p := plan.New(g)
	p.TemporaryLog = temporary
	return p
}

// connector returns the environment of a connector in the shard that reports to progress.
func (p *Pipeline) connector(progress *monitor.Progress, n *dsl.Node) connectors.Env {
	return p.intakes.Extend(n, p.options.env(n).WithService(progress.Health(n)))
}

// env returns the environment of a connector, without the services of a run.
func (o *Options) env(n *dsl.Node) connectors.Env {
	g := o.Graph
	env := connectors.Env{Pipeline: g.Name, Node: n.Name, Dir: o.Dir, Stdout: o.Stdout, Logger: o.Logger.With("pipeline", g.Name, "node", n.Name), Endless: !g.Bounded()}
	if n.Record != nil {
		env = env.WithService(connectorenv.RecordParts(n.Record.Want))
	}
	if n.Forwards != nil {
		env = env.WithService(connector.ForwardedTopics{Sources: n.Forwards, Named: plan.NamedTopics(g)})
	}
	if n.Kind == dsl.Source && plan.GivesKeys(g, n) {
		env = env.WithService(connector.KeepKeys{})
	}
	if o.Services != nil {
		env = o.Services.Extend(env)
	}
	if o.Cluster != nil {
		env = env.WithService(o.Cluster)
	}
	return o.copies.Extend(n, env)
}

// stopTimeout is how long the last epoch may take after Run was asked to end.
const stopTimeout = 30 * time.Second

// Run takes the pipeline over and runs it until its bounded sources have ended
// or ctx is done; in both cases it commits the last epoch and returns nil. Any
// other end is an error, with nothing of the open epoch visible.
//
// When ctx is done Run lets the pipeline read its intakes, and then finishes the epoch for at most stopTimeout.
// If a program's code is stuck by then, Run returns an error that names it.
//
// It reports the run in the topic NAME.pipeline-status, and does not return for a Pause or a Hold.
func (p *Pipeline) Run(ctx context.Context) error {
	p.reporter = p.startReporter(context.WithoutCancel(ctx))
	if err := runOnStartHooks(ctx, p.options.Graph); err != nil {
		if ctx.Err() != nil { // the run was asked to end
			err = nil
		}
		p.shard.Progress.Returned(err)
		p.reporter.Finish(false)
		return err
	}
	err := p.runUnlessStuck(ctx, func() error { return p.runMemberships(ctx) })
	p.shard.Progress.Returned(err)
	p.reporter.Finish(replaced(err))
	return err
}

// runMemberships runs the worker, and again after each hold.
func (p *Pipeline) runMemberships(ctx context.Context) error {
	ctx, finishIntakes := p.intakes.Start(ctx)
	addition.Log(p.shard.Logger, p.options.Graph)
	policy := *p.options.State
	for {
		held, err := p.runMembership(ctx, policy, finishIntakes)
		if held && p.awaitHold(ctx, false) {
			if p.shard.Progress.Commits.Load() > 0 && !p.rebuilding.Load() { // the run has rebuilt what it was asked to
				policy.Rebuild = nil
			}
			continue
		}
		if held {
			err = finishIntakes()
		}
		if s := p.shard; err == nil && s.Plan.Temporary && len(s.Plan.TableSinks()) > 0 && !s.Progress.Ended.Load() {
			s.Logger.Warn("stopped early, so the sinks lack rows of their tables: without --data, tables are written only at the end of the input")
		}
		return err
	}
}

// runMembership runs the worker until it has left the group. held reports whether it has left because of a Hold.
// Otherwise the run is over, and runMembership has called finishIntakes.
func (p *Pipeline) runMembership(ctx context.Context, policy StatePolicy, finishIntakes func() error) (held bool, err error) {
	inner, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	s, w := p.shard, p.newMembership(inner, &policy)
	w.giveUp = cancel
	p.membership.Store(w)
	over := w.leaveWhenAsked(ctx, cancel)
	stopMeasuring := s.Progress.MeasureLag(inner)
	err = w.run()
	stopMeasuring()
	if err == nil {
		s.AwaitVisible(inner)
	}
	if over() && ctx.Err() == nil && !s.Progress.Ended.Load() {
		s.Progress.Life.Set(StatusPaused, "")
		p.reporter.Leaving(StatusPaused, "")
		if err := w.release(err); err != nil { // a lasting error ends the next membership
			s.Logger.Warn("the worker did not stop cleanly for the pause", "error", p.options.Graph.Hide(err.Error()))
		}
		if w.fenced != nil { // another process has the worker's name, and joining again would fence it
			return false, errors.Join(w.fenced, finishIntakes())
		}
		return true, nil
	}
	if failed := finishIntakes(); failed != nil {
		err = errors.Join(failed, err)
	}
	if !replaced(err) && !w.abandoned.Load() {
		p.reporter.Leaving(s.Progress.Outcome(err))
	}
	return false, w.release(err)
}

// replaced reports whether a run has ended because another process has taken its worker's name.
func replaced(err error) bool { return errors.Is(err, kerr.FencedInstanceID) }

// Stats returns the current counters. It may be called concurrently with Run.
func (p *Pipeline) Stats() Stats {
	s := p.shard.Progress.Snapshot()
	if w := p.membership.Load(); w != nil {
		s.Epoch = w.epoch()
	}
	return s
}

// Status returns Stats().Status, at a fraction of the cost.
func (p *Pipeline) Status() Status { return p.shard.Progress.Status() }

// Monitor shows the rows on an edge, recent results, and the rows that failed or were late.
func (p *Pipeline) Monitor() *monitor.Monitor { return p.shard.Progress.Monitor }

// Close closes the sources and sinks. Run must have returned. If Run has given up on stuck code, they are closed in the
// background once that code returns.
func (p *Pipeline) Close() error {
	if p.abandoned == nil {
		return p.shard.Close()
	}
	go func() {
		<-p.abandoned
		_ = p.shard.Close() // Run has reported the failure
	}()
	return nil
}
