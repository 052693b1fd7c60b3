package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators/columnar"
)

// onceQueueBytes bounds the rows between operators, per core. Once has no commits to bridge, and
// a short run pays for each page of memory that it touches.
const onceQueueBytes = 1 << 20

// OnceOptions configures Once. Graph and Rows are required.
type OnceOptions struct {
	Graph *dsl.Graph
	// Cluster is needed only for topic sources. It is asked for metadata, offsets and records.
	Cluster client.Cluster
	// Services, Dir and Parallelism are as in Options.
	Services    Services
	Dir         string
	Parallelism int
	// TempDir is where state spills beyond the graph's state_memory; default os.TempDir().
	TempDir string
	Logger  *slog.Logger // default: nothing is logged

	// Rows takes the place of every sink. It borrows a batch of sink.Schema. If all input is bounded, a table
	// gives each of its final rows once, in no fixed order. Otherwise it gives each epoch's upserts and deletes.
	Rows func(sink *dsl.Node, b *columnar.Batch) error
	// EndsEarly declares that Rows will end the run once it has enough rows. A join whose results reach Rows as a
	// stream then emits them as its input arrives, which is slower if the whole input is read.
	EndsEarly bool
	// Progress, if not nil, is called at the end of each epoch that has changed something, after its last row.
	Progress func(Stats) error
}

// Once runs a graph from its sources' configured starts, and leaves nothing behind: no topic, group,
// transaction or file. It returns nil once bounded input has ended and Rows has all results. Unbounded input
// is followed until ctx ends, whose cause is then returned.
//
// Calls of Rows and Progress never overlap. An error of either ends the run, and is returned as it is. Any other
// failure ends it too, since a retry would repeat rows that Rows already has. The Stats are valid in every case.
func Once(ctx context.Context, o OnceOptions) (_ Stats, err error) {
	if err := o.checkSources(); err != nil {
		return Stats{}, err
	}
	if err := runOnStartHooks(ctx, o.Graph); err != nil {
		return Stats{}, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	out := &onceOutput{options: &o, cancel: cancel, cause: func() error { return context.Cause(ctx) }}
	run := Options{
		Graph: out.replaceSinks(), Cluster: o.Cluster, Services: o.Services, Dir: o.Dir, Parallelism: o.Parallelism,
		Logger: cmp.Or(o.Logger, slog.New(slog.DiscardHandler)),
	}
	if slices.ContainsFunc(run.Graph.Nodes, plan.Keyed) {
		if run.StateDir, err = os.MkdirTemp(o.TempDir, "millrace-state-"); err != nil {
			return Stats{}, fmt.Errorf("create a temporary directory for state: %w", err)
		}
	}
	s := run.newPrivateShard(plan.NewTemporary(run.Graph, o.EndsEarly))
	out.progress = s.Progress
	s.Progress.KeepNoResults()
	s.Progress.Causes, _ = o.Services.(diagnosis.Observer)
	s.ExchangeBytes = min(s.ExchangeBytes, int64(run.Parallelism)*onceQueueBytes)
	if err = s.Open(); err == nil {
		err = s.RunOnce(ctx)
	}
	err = cmp.Or(context.Cause(ctx), err)
	closing := errors.Join(s.Close(), s.State.Close(), os.RemoveAll(run.StateDir))
	err = cmp.Or(err, closing)
	s.Progress.Returned(err)
	return s.Progress.Snapshot(), err
}

func (o *OnceOptions) checkSources() error {
	for _, n := range o.Graph.Nodes {
		switch {
		case n.Kind != dsl.Source:
		case n.Source.Intake != nil || n.Source.Changefeed != nil || n.Source.Cleanup != nil:
			return fmt.Errorf("source %s (%s) can only be read by a pipeline: let one write its rows to a topic, and read that", n.Name, n.Verb)
		case o.Cluster == nil && connector.LogTopic(n.Source) != "":
			return fmt.Errorf("source %s reads a topic, which needs a cluster", n.Name)
		}
	}
	return nil
}

// newPrivateShard returns a shard with temporary state that belongs to no worker.
func (o *Options) newPrivateShard(divided *plan.Plan) *shard.Shard {
	o.setDefaults()
	o.Graph.SetLogger(o.Logger)
	progress := monitor.NewProgress(divided.Graph, o.Logger)
	progress.ShowAs(o.Graph)
	return shard.New(shard.Options{
		Plan: divided, Client: client.New(o.Cluster, client.Options{Logger: o.Logger}), Logger: o.Logger, Progress: progress,
		EpochMax: cmp.Or(o.Epoch, o.Graph.Options.EpochMax), FS: o.FS, StateDir: o.StateDir, Parallelism: o.Parallelism,
		ConnectorOf: func(p *monitor.Progress, n *dsl.Node) connectors.Env { return o.env(n).WithService(p.Health(n)) },
	})
}

// onceOutput makes the calls of Rows and Progress.
type onceOutput struct {
	options  *OnceOptions
	progress *monitor.Progress
	cancel   context.CancelCauseFunc
	cause    func() error // why the run has ended, if it has

	mu sync.Mutex // serializes the calls
}

// replaceSinks returns a copy of the graph whose sinks lead to out.
func (out *onceOutput) replaceSinks() *dsl.Graph {
	g, reports := *out.options.Graph, out.options.Progress != nil
	g.Nodes = slices.Clone(g.Nodes)
	for i, original := range g.Nodes {
		if original.Kind != dsl.Sink {
			continue
		}
		n, sink := *original, onceSink{out, original, reports}
		n.Sink = &connectors.SinkPlan{AfterCommit: func(connectors.Env) (connectors.AfterCommitSink, error) { return sink, nil }}
		g.Nodes[i], reports = &n, false
	}
	return &g
}

// call calls f unless the run has ended, and ends the run with its error.
func (out *onceOutput) call(f func() error) {
	out.mu.Lock()
	defer out.mu.Unlock()
	if out.cause() != nil {
		return
	}
	if err := f(); err != nil {
		out.cancel(err)
	}
}

// onceSink passes rows on without waiting for their epoch, which is never repeated.
type onceSink struct {
	*onceOutput
	node    *dsl.Node
	reports bool // this sink calls Progress; only one sink does
}

func (s onceSink) Write(b *columnar.Batch, _ func(int32, error)) error {
	s.call(func() error { return s.options.Rows(s.node, b) })
	return s.cause()
}

func (s onceSink) Committed(context.Context) error {
	if s.reports {
		s.call(func() error { return s.options.Progress(s.progress.Snapshot()) })
	}
	return nil
}

func (onceSink) Aborted()     {}
func (onceSink) Close() error { return nil }
