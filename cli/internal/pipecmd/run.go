package pipecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"go.opentelemetry.io/otel/trace"

	"github.com/millrace/millrace/cli/internal/nodecmd"
	"github.com/millrace/millrace/cli/internal/otlp"
	"github.com/millrace/millrace/cli/internal/pipefile"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/cli/internal/watch"
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/launch"
	"github.com/millrace/millrace/internal/topicname"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/log/client"
)

// runFlags holds the flags of run.
type runFlags struct {
	node        nodecmd.Flags
	remote      *remote.Cluster
	version     string // of the program
	data        string
	worker      string
	parallelism int
	epoch       time.Duration
	session     time.Duration
	quiet       bool
	watch       bool
	keepOpen    bool
	state       stateFlags
	member      bool // the built-in log turned out to be a node of a cluster
}

// minSession leaves time for a few heartbeats.
const minSession = 100 * time.Millisecond

// Run returns the command run.
func Run(t *term.Terminal, b nodecmd.Build) *cobra.Command {
	f := runFlags{remote: remote.New(t), version: b.Version}
	c := &cobra.Command{
		Use:   "run FILE",
		Short: "Run a pipeline on the built-in log or on --brokers",
		Long: `Run a pipeline until its bounded sources have ended, or until SIGINT or SIGTERM.

Without --brokers the log runs in this process, and any Kafka client can connect to --listen.
With --data the next run resumes where this one stopped. Without it every run starts from
scratch in a temporary directory, which a successful run removes unless it holds user topics.

The console shows the pipeline in a browser, at the link that the run prints. If the default
--admin-listen is in use, the run takes a free port. Without --data that also holds for --listen.

Processes that run the same file on the same --brokers are the pipeline's workers. As many as
options.workers share the work, and the others stand by. Each needs its own --data.

A run that would lose operator state refuses to start; see millrace plan. With
--rebuild-state it first replays the input for the operators that changed.

With --watch every valid save of the file starts the pipeline again. With --data or --brokers
it resumes; otherwise it starts from scratch, and input topics keep their records.`,
		Args: term.ExactArgs("a pipeline file"),
		RunE: func(c *cobra.Command, args []string) error {
			if f.session < minSession {
				return term.Usagef("--session-timeout is %v: it must be at least %v", f.session, minSession)
			}
			if f.watch {
				return runWatching(c.Context(), t, args[0], &f)
			}
			g, err := pipefile.Load(t, args[0])
			if err != nil {
				return err
			}
			return run(c.Context(), t, g, &f, (*runner).once)
		},
	}
	flags := c.Flags()
	flags.StringVar(&f.data, "data", "", "directory for the log and the pipeline's state (default: a temporary one)")
	flags.StringVarP(&f.remote.Brokers, "brokers", "b", "", "use these brokers (host:port,...) instead of the built-in log")
	flags.StringVar(&f.worker, "worker", "", "name of this worker within the pipeline (default: 0, or with options.workers a generated name that --data keeps)")
	term.DurationVar(flags, &f.session, "session-timeout", engine.DefaultSessionTimeout, "how long a worker may be silent before a standby takes over; doubled while the brokers refuse it")
	flags.IntVar(&f.parallelism, "parallelism", 0, "tasks per keyed operator (default: one per processor)")
	term.DurationVar(flags, &f.epoch, "epoch", 0, "longest time between commits (default: the pipeline's options.epoch_max)")
	flags.BoolVarP(&f.quiet, "quiet", "q", false, "print no progress or summary")
	flags.BoolVar(&f.keepOpen, "keep-open", false, "keep the log and the console up after the pipeline has ended or failed, until Ctrl-C")
	flags.BoolVarP(&f.watch, "watch", "w", false, "start again whenever the file is saved; implies --keep-open")
	f.state.flags(flags)
	f.remote.Security.AddFlagsWithoutKeyPair(c)
	f.remote.AddRegistryFlags(c)
	f.node.Add(c, b)
	f.remote.AddExplicitProfileFlag(c)
	return c
}

// runner is one invocation of run. It holds what outlives a pipeline: the data directory, the
// log and the admin server.
type runner struct {
	term      *term.Terminal
	flags     *runFlags
	tracing   trace.TracerProvider // nil unless the environment configures an exporter
	temporary bool                 // the log ends with the run

	// Set by open.
	cluster  client.Cluster
	addr     string         // the built-in log's listeners
	where    string         // describes the log
	admin    *nodecmd.Admin // nil if disabled
	closeLog func() error

	// Set by execute.
	worker     *launch.Worker
	services   launch.Services
	subjects   *watch.Subjects // nil unless the next version starts without them
	last       *dsl.Graph      // the latest pipeline that was opened
	failed     bool            // it failed
	started    bool            // it read or committed something
	shared     bool            // other workers had shares of it
	backlog    bool            // rows of a sink still wait in the log
	summarized bool
}

// run wires a log to the engine:
//
//  1. open the log, in process or over the network, and the admin server;
//  2. call pipelines, which executes g and any later versions of it;
//  3. close the log, and remove a temporary directory that holds nothing of value.
func run(ctx context.Context, t *term.Terminal, g *dsl.Graph, f *runFlags, pipelines func(*runner, context.Context, *dsl.Graph) error) error {
	f.remote.WarnOtherCluster()
	temporary := f.data == ""
	if temporary {
		warnRepeated(t, g)
	}
	if err := f.makeData(g); err != nil {
		return err
	}
	t.SetGrace(term.RunGrace)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tracing, stopTracing := otlp.Start(ctx, f.version, t.Logger())
	defer stopTracing()
	r := &runner{term: t, flags: f, tracing: tracing, temporary: temporary && f.remote.Brokers == ""}
	if err := r.open(ctx, cancel); err != nil {
		return errors.Join(err, f.discard(temporary))
	}
	err := pipelines(r, ctx, g)
	removed := temporary && !r.dataWanted(ctx, g)
	err = errors.Join(err, r.closeLog())
	if r.summarized {
		printDataLocation(t, f, temporary, removed)
	}
	return errors.Join(err, f.discard(removed))
}

// once runs g and, with --keep-open, waits until ctx ends.
func (r *runner) once(ctx context.Context, g *dsl.Graph) error {
	err := r.execute(ctx, g)
	if !r.flags.keepOpen || r.last == nil || ctx.Err() != nil {
		return err
	}
	outcome := "ended"
	if err != nil {
		outcome = "failed"
		r.term.PrintError("failed", err, "pipeline", g.Name)
	}
	r.term.Notify("waiting", g.Name+" has "+outcome+"; staying open until Ctrl-C", "pipeline", g.Name)
	<-ctx.Done()
	return err
}

// execute runs one pipeline until it ends or ctx does, and prints its summary.
func (r *runner) execute(ctx context.Context, g *dsl.Graph) error {
	registry, err := r.flags.remote.Registry(r.cluster)
	if err != nil {
		return err
	}
	r.services = launch.Services{registry}
	if r.temporary {
		r.services = append(r.services, connectors.TemporaryLog{})
	}
	if r.temporary && r.flags.watch && r.flags.node.Registry == nil {
		r.subjects = &watch.Subjects{Registry: registry}
		r.services[0] = r.subjects
	}
	if r.worker, err = launch.ClaimWorker(g, r.flags.data, r.flags.worker, func(notice string) { r.term.Warn("notice", notice) }); err != nil {
		return err
	}
	defer r.worker.Release()
	g = pipefile.ForState(ctx, r.term, r.engineOptions(g))
	p, err := engine.Open(r.engineOptions(g))
	if err != nil {
		return err
	}
	defer limitHeap(g.Options.StateMemory)()
	began := time.Now()
	r.shared = false
	ended := r.admin.Show(g, p)
	announced := r.announce(g, p)
	stopProgress := showProgress(r.term, p, began, r.flags.quiet)
	err = r.worker.Explain(p.Run(ctx))
	stopProgress()
	announced()
	ended()
	err = errors.Join(err, p.Close())
	stats := p.Stats()
	r.last, r.failed, r.started = g, err != nil, stats.Commits > 0 || rowsRead(stats) > 0
	r.backlog = slices.ContainsFunc(stats.Nodes, func(n engine.NodeStats) bool { return n.Kind == dsl.Sink && n.Remote.BacklogBytes > 0 })
	if r.flags.quiet || r.failed && !r.started {
		return err
	}
	var why []string
	if r.shared {
		why = []string{fmt.Sprintf("these are the counts of worker %s alone; `millrace pipeline status %s` shows all workers", r.worker.Name, g.Name)}
	} else if !r.failed {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTimeout)
		defer cancel()
		why = explainNoOutput(ctx, g, stats, r.cluster, r.flags.remote.Brokers != "")
	}
	printSummary(r.term, g, stats, time.Since(began), why)
	r.summarized = true
	return err
}

func (r *runner) engineOptions(g *dsl.Graph) engine.Options {
	f := r.flags
	return engine.Options{
		Graph: g, Cluster: r.cluster, StateDir: launch.StateDir(f.data, g), Stdout: r.term, Console: r.admin.Address(),
		Worker: r.worker.Name, Principal: f.principal(), Parallelism: f.parallelism, Epoch: f.epoch,
		SessionTimeout: f.session, AtLeastOnce: f.state.atLeastOnce,
		State: f.state.policy(), Logger: r.term.Logger(), TracerProvider: r.tracing, Services: r.services,
	}
}

// lookupTimeout bounds log requests after a run, so unreachable brokers cannot stall the summary.
const lookupTimeout = 3 * time.Second

// dataWanted reports whether the data directory holds a failed run to inspect, undelivered rows or user topics.
func (r *runner) dataWanted(ctx context.Context, first *dsl.Graph) bool {
	switch {
	case r.last == nil && !r.flags.watch:
		return false
	case r.failed && (r.started || !r.flags.keepOpen): // else clients have had time to write
		return r.started
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTimeout)
	defer cancel()
	return r.flags.remote.Brokers == "" && (r.backlog || hasTopics(ctx, cmp.Or(r.last, first), r.cluster))
}

// principal returns the engine's principal, or "" if it is unknown.
func (f *runFlags) principal() string {
	if f.remote.Brokers == "" {
		return log.EnginePrincipal
	}
	return f.remote.Security.Principal()
}

// open opens the log and the admin server. cancel is called if the built-in log fails or retires.
func (r *runner) open(ctx context.Context, cancel context.CancelFunc) (err error) {
	f := r.flags
	if f.node.Registry, err = f.remote.NamedRegistry(); err != nil {
		return err
	}
	if f.remote.Brokers != "" {
		return r.connect(ctx)
	}
	n, err := f.node.OpenForRun(ctx, r.term, f.data)
	if err != nil {
		return err
	}
	if f.member = n.NodeAddress() != ""; f.member { // after the last epoch it still hands over its partitions
		r.term.SetGrace(term.NodeGrace)
	}
	if !f.quiet {
		n.PrintMembership(r.term.Errors())
		n.PrintRegistry(r.term)
	}
	r.admin, r.addr, r.where = n.Admin, n.Addr, "not listening"
	if n.Addr != "" {
		r.where = "Kafka clients can connect to " + n.Addr
	}
	stop := context.AfterFunc(n.Failed, cancel)
	r.cluster = n.Session(log.SessionOptions{ClientID: launch.EngineClient, Principal: log.EnginePrincipal})
	r.closeLog = func() error {
		stop()
		defer n.PrintRetirement(r.term.Errors(), f.data)
		return n.Close(ctx)
	}
	return nil
}

// connect is open for --brokers.
func (r *runner) connect(ctx context.Context) error {
	f := r.flags
	f.remote.Security.Pair = f.node.KeyPair()
	remote.WarnExposed(r.term, append(f.remote.Secrets(), f.node.TokenFiles()...)...)
	conn, err := f.remote.Connect(ctx)
	if err != nil {
		return err
	}
	r.cluster, r.where = conn.Cluster(), "log at "+f.remote.Brokers
	r.closeLog = func() error {
		r.admin.Close()
		conn.Close()
		return nil
	}
	if r.admin, err = f.node.OpenAdmin(ctx, f.remote, r.term.Logger()); err != nil {
		conn.Close()
	}
	return err
}

// makeData creates the data directory. Without --data it is temporary, and is kept only if the
// run fails or leaves user topics.
func (f *runFlags) makeData(g *dsl.Graph) (err error) {
	if f.data != "" {
		return os.MkdirAll(f.data, 0o755)
	}
	f.data, err = os.MkdirTemp("", "millrace-"+g.Name+"-")
	return err
}

// discard removes the data directory if remove is set.
func (f *runFlags) discard(remove bool) error {
	if !remove {
		return nil
	}
	return os.RemoveAll(f.data)
}

// hasTopics reports whether the log has topics other than internal ones and the pipeline's own.
func hasTopics(ctx context.Context, g *dsl.Graph, cluster client.Cluster) bool {
	all, err := client.New(cluster, client.Options{}).ListTopics(ctx)
	return err != nil || slices.ContainsFunc(all, func(t *client.Topic) bool {
		return !t.Internal && topicname.PipelineOf(t.Name) != g.Name
	})
}

// printDataLocation prints the last line of the summary.
func printDataLocation(t *term.Terminal, f *runFlags, temporary, removed bool) {
	w := t.Errors()
	switch remote := f.remote.Brokers != ""; {
	case removed && remote: // it was a cache
	case f.member: // the directory is only a part of the cluster's data
	case removed:
		fmt.Fprintln(w, "this run saved no state; with --data DIR the next run resumes where it stopped")
	case remote:
		fmt.Fprintf(w, "state: %s (a cache of the log; safe to delete)\n", f.data)
	case temporary:
		fmt.Fprintf(w, "data: %s (millrace server --data %s serves its topics to Kafka clients; delete it when you are done)\n", f.data, f.data)
	default:
		fmt.Fprintf(w, "data: %s (millrace server --data %s serves it to Kafka clients)\n", f.data, f.data)
	}
}
