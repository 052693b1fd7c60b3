package cli

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/log/client"
)

// runFlags holds the flags of run.
type runFlags struct {
	node        nodeFlags
	remote      remote
	data        string
	worker      string
	parallelism int
	epoch       time.Duration
	quiet       bool
	state       stateFlags
	member      bool // the built-in log turned out to be a node of a cluster
}

func (a *app) runCommand() *cobra.Command {
	var f runFlags
	c := &cobra.Command{
		Use:   "run FILE",
		Short: "Run a pipeline on the built-in log or on --brokers",
		Long: `Run a pipeline until its bounded sources have ended, or until SIGINT or SIGTERM.

Without --brokers the log runs in this process, and any Kafka client can connect to --listen.
With --data the next run resumes where this one stopped. Without it every run starts from
scratch in a temporary directory, which a successful run removes unless it holds user topics.

A run that would lose operator state refuses to start; see millrace plan. With
--rebuild-state it first replays the input for the operators that changed.`,
		Args: exactArgs("a pipeline file"),
		RunE: func(c *cobra.Command, args []string) error {
			g, err := a.load(args[0])
			if err != nil {
				return err
			}
			return a.run(c.Context(), g, &f)
		},
	}
	flags := c.Flags()
	flags.StringVar(&f.data, "data", "", "directory for the log and the pipeline's state (default: a temporary one)")
	flags.StringVarP(&f.remote.brokers, "brokers", "b", "", "use these brokers (host:port,...) instead of the built-in log")
	flags.StringVar(&f.worker, "worker", "0", "name of this worker within the pipeline")
	flags.IntVar(&f.parallelism, "parallelism", 0, "tasks per keyed operator (default: one per processor)")
	durationVar(flags, &f.epoch, "epoch", 0, "longest time between commits (default: the pipeline's options.epoch_max)")
	flags.BoolVarP(&f.quiet, "quiet", "q", false, "print no progress or summary")
	f.state.flags(flags)
	f.remote.security.flagsWithoutKeyPair(c)
	f.node.flags(c)
	f.node.admin.flags(c, "none")
	return c
}

// run wires a log to the engine:
//
//  1. open the log, in process or over the network;
//  2. open the pipeline and run it, showing progress;
//  3. close the pipeline, then the node, then print the summary.
func (a *app) run(ctx context.Context, g *dsl.Graph, f *runFlags) error {
	temporary := f.data == ""
	if temporary {
		a.warnRepeated(g)
	}
	err := f.makeData(g)
	if err != nil {
		return err
	}
	a.grace.Store(int64(runGrace))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cluster, where, closeLog, err := a.openLog(ctx, cancel, f)
	if err != nil {
		return errors.Join(err, f.discard(temporary))
	}
	p, err := engine.Open(engine.Options{
		Graph: g, Cluster: cluster, StateDir: filepath.Join(f.data, "state", g.Name), Stdout: a.term,
		Worker: f.worker, Principal: f.principal(), Parallelism: f.parallelism, Epoch: f.epoch,
		State: &engine.StatePolicy{Rebuild: f.state.rebuild, Drop: f.state.drop}, Logger: a.logger(),
	})
	if err != nil {
		return errors.Join(err, closeLog(), f.discard(temporary))
	}
	began := time.Now()
	if !f.quiet {
		kept := "data"
		if f.remote.brokers != "" {
			kept = "state"
		}
		fmt.Fprintf(a.term.errors(), "millrace: running %s; %s; %s in %s\n", g.Name, where, kept, f.data)
	}
	stopProgress := a.showProgress(p, began, f.quiet)
	err = p.Run(ctx)
	stopProgress()
	err = errors.Join(err, p.Close())
	stats := p.Stats()
	started := stats.Commits > 0 || rowsRead(stats) > 0
	var why []string
	wanted := started // keep a failed run's data for inspection
	if err == nil {
		why, wanted = a.inspectLog(ctx, g, f, stats, cluster)
	}
	err = errors.Join(err, closeLog())
	removed := temporary && !wanted
	if !f.quiet && (started || err == nil) {
		a.summary(g, stats, time.Since(began), why)
		a.printDataLocation(f, temporary, removed)
	}
	return errors.Join(err, f.discard(removed))
}

// lookupTimeout bounds log requests after a run, so unreachable brokers cannot stall the summary.
const lookupTimeout = 3 * time.Second

// inspectLog explains missing output and reports whether the built-in log holds user topics.
func (a *app) inspectLog(ctx context.Context, g *dsl.Graph, f *runFlags, s engine.Stats, cluster client.Cluster) (why []string, wanted bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTimeout)
	defer cancel()
	if !f.quiet {
		why = explainNoOutput(ctx, g, s, cluster)
	}
	return why, f.remote.brokers == "" && hasTopics(ctx, g, cluster)
}

// principal returns the engine's principal, or "" if the brokers derive it from a certificate.
func (f *runFlags) principal() string {
	switch s := &f.remote.security; {
	case f.remote.brokers == "":
		return log.EnginePrincipal
	case s.user != "":
		return "User:" + s.user
	case s.pair != (keyPair{}):
		return ""
	}
	return "User:ANONYMOUS"
}

// openLog returns the pipeline's cluster, a description of it, and a function that closes it.
func (a *app) openLog(ctx context.Context, cancel context.CancelFunc, f *runFlags) (client.Cluster, string, func() error, error) {
	if r := &f.remote; r.brokers != "" {
		r.security.pair = f.node.listen.pair
		r.timeout, r.stdin = 10*time.Second, a.stdin
		a.warnExposed(r.security.secrets()...)
		answered := a.announceWait(r)
		conn, err := r.connection(ctx)
		answered()
		if err != nil {
			return nil, "", nil, err
		}
		return conn.Cluster(), "log at " + r.brokers, func() error { conn.Close(); return nil }, nil
	}
	a.warnExposed(f.node.secrets()...)
	n, err := f.node.open(ctx, f.data, a.logger())
	var taken addressInUse
	if errors.As(err, &taken) {
		return nil, "", nil, fmt.Errorf("%w; if a node runs there, --brokers %s runs the pipeline over its log", err, string(taken))
	} else if err != nil {
		return nil, "", nil, err
	}
	if f.member = n.NodeAddress() != ""; f.member { // after the last epoch it still hands over its partitions
		a.grace.Store(int64(nodeGrace))
	}
	if !f.quiet {
		n.printMembership(a.term.errors())
	}
	where := "not listening"
	if n.addr != "" {
		where = "Kafka clients can connect to " + n.addr
	}
	stop := context.AfterFunc(n.failed, cancel) // a failed disk or retirement ends the pipeline
	session := n.Session(log.SessionOptions{ClientID: "millrace-engine", Principal: log.EnginePrincipal})
	return session, where, func() error {
		stop()
		defer n.printRetirement(a.term.errors(), f.data)
		return n.close(ctx)
	}, nil
}

// progressEvery is how often the progress line changes.
const progressEvery = 200 * time.Millisecond

func (a *app) showProgress(p *engine.Pipeline, began time.Time, quiet bool) (stop func()) {
	if quiet || !a.term.live {
		return func() {}
	}
	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		t := time.NewTicker(progressEvery)
		defer t.Stop()
		var last int64
		at := began
		for {
			select {
			case now := <-t.C:
				s := p.Stats()
				in := rowsRead(s)
				a.term.progress(progressLine(s, in, float64(in-last)/now.Sub(at).Seconds()))
				last, at = in, now
			case <-done:
				return
			}
		}
	}()
	return func() { close(done); <-ended; a.term.clear() }
}

func progressLine(s engine.Stats, in int64, rate float64) string {
	if s.Reread > 0 {
		return fmt.Sprintf("  rebuilding state: %s read again", quantity(s.Reread, "row"))
	}
	line := fmt.Sprintf("  %s in, %s out, %s rows/s, epoch %d", quantity(in, "row"), thousands(s.RowsOut), thousands(int64(rate)), s.Epoch)
	if s.HasTime {
		line += ", event time " + s.Watermark.Format(time.RFC3339)
	}
	if s.Late > 0 {
		line += fmt.Sprintf(", %s late", thousands(s.Late))
	}
	if s.Errors > 0 {
		line += ", " + quantity(s.Errors, "error")
	}
	return line
}

// rowsRead counts the rows that sources have read, committed or not.
func rowsRead(s engine.Stats) int64 {
	var n int64
	for _, node := range s.Nodes {
		if node.Kind == dsl.Source {
			n += node.In
		}
	}
	return n
}

func (a *app) summary(g *dsl.Graph, s engine.Stats, took time.Duration, why []string) {
	w := a.term.errors()
	rows := [][]string{{"", "ROWS IN", "OUT", "LATE", "ERRORS"}}
	for _, n := range s.Nodes {
		out := thousands(n.Out)
		if n.Kind == dsl.Sink {
			out = "-"
		}
		rows = append(rows, []string{n.Kind.String() + " " + n.Name, thousands(n.In), out, thousands(n.Late), thousands(n.Errors)})
	}
	fmt.Fprintln(w)
	_ = printTable(w, rows)
	in := quantity(s.RowsIn, "row") + " in"
	if read := rowsRead(s); read > s.RowsIn {
		in = fmt.Sprintf("%s in (%s committed)", quantity(read, "row"), thousands(s.RowsIn))
	}
	fmt.Fprintf(w, "\n%s: %s, %s out, %s late, %s in %s (%s rows/s), %s\n",
		g.Name, in, thousands(s.RowsOut), thousands(s.Late), quantity(s.Errors, "error"),
		took.Round(time.Millisecond), thousands(int64(float64(s.RowsIn)/took.Seconds())), plural(int(s.Commits), "epoch", "epochs"))
	for _, n := range s.Nodes {
		if n.LastError != "" {
			fmt.Fprintf(w, "last error at %s, row %s: %s\n", n.Name, n.LastErrorPosition, g.Hide(n.LastError))
		}
	}
	for _, reason := range why {
		fmt.Fprintln(w, reason)
	}
}
