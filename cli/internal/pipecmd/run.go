package pipecmd

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/memory"
	"github.com/millrace/millrace/cli/internal/nodecmd"
	"github.com/millrace/millrace/cli/internal/otlp"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/engine"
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
	stateMemory int64 // 0 if not given
	quiet       bool
	watch       bool
	keepOpen    bool
	compare     bool
	state       stateFlags
	folder      bool // the argument is a folder
	member      bool // the built-in log turned out to be a node of a cluster
}

// minSession leaves time for a few heartbeats.
const minSession = 100 * time.Millisecond

const runFlagGroups = `Common flags: data brokers watch keep-open compare quiet
Changing a pipeline: rebuild-state drop-state accept-gap moved-offsets
Workers and performance: worker session-timeout parallelism epoch state-memory
Console and metrics: admin-listen admin-* sql-listen query-*
Connecting to --brokers: profile user password-file sasl-mechanism sasl-extensions token-* credentials-command aws-role tls tls-ca tls-cert tls-key tls-server-name at-least-once
Schema registry: registry*
Built-in log: listen advertise sync config default-partitions no-auto-create offsets-retention compaction-rate tier* max-*
Security of the built-in log: first-user* authorize super-user allow-if-no-acl tls-client-ca principal-rules sasl-session insecure
Built-in log as a node of a cluster: join seeds rack node-*
Other flags: *`

// Run returns the command run.
func Run(t *term.Terminal, b nodecmd.Build) *cobra.Command {
	f := runFlags{remote: remote.New(t), version: b.Version}
	c := &cobra.Command{
		Use:   "run FILE|FOLDER",
		Short: "Run a pipeline, or a folder of them, on the built-in log or on --brokers",
		Long: `Run a pipeline until its bounded sources have ended, or until SIGINT or SIGTERM.

Without --brokers the log runs in this process, and any Kafka client can connect to --listen.
With --data the next run resumes where this one stopped. Without it every run starts from
scratch in a temporary directory, which a successful run removes unless it holds user topics.
If all input is bounded, such a run saves no state, and writes only the final rows of tables.

The console shows the pipeline in a browser, at the link that the run prints. If the default
--admin-listen is in use, the run takes a free port. Without --data that also holds for --listen.

Processes that run the same file on the same --brokers are the pipeline's workers. As many as
options.workers share the work, and the others stand by. Each needs its own --data.

A run that would lose operator state refuses to start; see millrace plan. With
--rebuild-state it first rebuilds the changed operators from the input.

With a folder, all pipelines in it and below it run in this process. A failed pipeline does not
stop the others, and restarts if that can help. The run ends when all have finished or
failed permanently. --rebuild-state and --drop-state then take PIPELINE/NAME.

SIGHUP applies new, changed and removed files, and starts finished and failed pipelines again.
A changed file is checked first; if it is refused, the running version continues. Flags such
as --rebuild-state for one change go into FILE.allow, beside the pipeline's file.

With --watch every valid save of a file starts its pipeline again. With --data or --brokers
it resumes; otherwise it starts from scratch, and input topics keep their records.`,
		Annotations: map[string]string{term.FlagGroups: runFlagGroups},
		Args:        term.ExactArgs("a pipeline file or a folder"),
		RunE: func(c *cobra.Command, args []string) error {
			if f.session < minSession {
				return term.Usagef("--session-timeout is %v: it must be at least %v", f.session, minSession)
			}
			return run(c.Context(), t, args[0], &f)
		},
	}
	flags := c.Flags()
	flags.StringVar(&f.data, "data", "", "directory for the log and the pipeline's state (default: a temporary one)")
	flags.StringVarP(&f.remote.Brokers, "brokers", "b", "", "use these brokers (host:port,...) instead of the built-in log")
	flags.StringVar(&f.worker, "worker", "", "name of this worker within the pipeline (default: 0, or with options.workers a generated name that --data keeps)")
	term.DurationVar(flags, &f.session, "session-timeout", engine.DefaultSessionTimeout, "how long a worker may be silent before a standby takes over; doubled while the brokers refuse it")
	flags.IntVar(&f.parallelism, "parallelism", 0, "tasks per keyed operator (default: one per processor)")
	term.DurationVar(flags, &f.epoch, "epoch", 0, "longest time between commits (default: the pipeline's options.epoch_max)")
	flags.Func("state-memory", "`size` of the state that all pipelines together keep in memory (default: a third of the machine's or container's memory, or a single file's options.state_memory)", memory.SizeFlag(&f.stateMemory))
	flags.BoolVarP(&f.quiet, "quiet", "q", false, "print no progress or summary")
	flags.BoolVar(&f.keepOpen, "keep-open", false, "keep the log and the console up after all pipelines have ended or failed, until Ctrl-C")
	flags.BoolVarP(&f.watch, "watch", "w", false, "start again whenever a pipeline file is saved; implies --keep-open")
	flags.BoolVar(&f.compare, "compare", false, "while copying a database, compare each table with its copy in an SQL target; then exit, with 1 if one differs or is suspended")
	f.state.flags(flags)
	f.remote.Security.AddFlagsWithoutKeyPair(c)
	f.remote.AddRegistryFlags(c)
	f.node.Add(c, b)
	f.remote.AddExplicitProfileFlag(c)
	return c
}

// poolSize returns the memory for the state of all pipelines. A single one is limited only by its own size.
func (f *runFlags) poolSize() int64 {
	switch {
	case f.stateMemory > 0:
		return f.stateMemory
	case f.folder:
		return memory.DefaultSize()
	}
	return memory.Unlimited
}

// run wires a log to the engine:
//
//  1. read the pipeline files;
//  2. open the log, in process or over the network, and the admin server;
//  3. supervise the pipelines, and any later versions of them;
//  4. close the log, and remove a temporary directory that holds nothing of value.
func run(ctx context.Context, t *term.Terminal, path string, f *runFlags) error {
	hangups := make(chan os.Signal, 1) // a burst counts once
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	files := newFileSet(t, path, f.data)
	f.folder, f.keepOpen = files.folder, f.keepOpen || f.watch
	first, err := files.readFirst(ctx, f)
	if err != nil {
		return err
	}
	if err := f.checkCompare(t, first); err != nil {
		return err
	}
	f.remote.WarnOtherCluster()
	temporary := f.data == ""
	if err := f.makeData(first); err != nil {
		return err
	}
	t.SetGrace(term.RunGrace)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tracing, stopTracing := otlp.Start(ctx, f.version, t.Logger())
	defer stopTracing()
	r := &runner{term: t, flags: f, tracing: tracing, memory: memory.NewPool(f.poolSize()), temporary: temporary && f.remote.Brokers == ""}
	if err := r.open(ctx, cancel); err != nil {
		return errors.Join(err, f.discard(temporary))
	}
	s := newSupervisor(r, files, hangups)
	err = s.run(ctx, first)
	removed := temporary && !r.dataWanted(ctx, s.outcomes())
	err = errors.Join(err, r.closeLog())
	if r.summarized.Load() {
		printDataLocation(t, f, temporary, removed)
	}
	return errors.Join(err, f.discard(removed))
}
