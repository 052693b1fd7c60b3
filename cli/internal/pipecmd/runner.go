package pipecmd

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/millrace/millrace/cli/internal/memory"
	"github.com/millrace/millrace/cli/internal/nodecmd"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/cli/internal/watch"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/run/launch"
	"github.com/millrace/millrace/log"
)

// runner is one invocation of run. It holds what its pipelines share and what outlives them: the
// data directory, the log and the admin server. Once it is open it may be used concurrently.
type runner struct {
	term      *term.Terminal
	flags     *runFlags
	tracing   trace.TracerProvider // nil unless the environment configures an exporter
	memory    *memory.Pool
	temporary bool // the log ends with the run

	// Set by open.
	cluster  client.Cluster
	addr     string         // the built-in log's listeners
	where    string         // describes the log
	admin    *nodecmd.Admin // nil if disabled
	closeLog func() error

	appended watch.Appended // only if temporary is set

	names atomic.Pointer[[]string] // of the pipelines that the process runs

	linked     sync.Once   // prints the console's link
	summarized atomic.Bool // some pipeline has printed its summary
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
		r.temporary = false // the other nodes keep the log
	}
	if !f.quiet {
		n.PrintMembership(r.term.Errors())
		n.PrintRegistry(r.term)
	}
	r.admin = n.Admin
	r.addr = n.Addr
	r.where = "not listening"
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
	if r.admin, err = f.node.OpenAdmin(ctx, f.remote, f.data, r.term.Logger()); err != nil {
		conn.Close()
	}
	return err
}

// dial returns the log for one pipeline. Those of a folder each get a connection to the brokers: joining a
// group blocks a connection, and canceling a request closes it.
func (r *runner) dial(ctx context.Context) (_ client.Cluster, hangUp func(), err error) {
	if !r.flags.folder || r.flags.remote.Brokers == "" {
		return r.cluster, func() {}, nil
	}
	conn, err := r.flags.remote.Connect(ctx)
	if err != nil {
		return nil, nil, err
	}
	return conn.Cluster(), conn.Close, nil
}

// principal returns the engine's principal, or "" if it is unknown.
func (f *runFlags) principal() string {
	if f.remote.Brokers == "" {
		return log.EnginePrincipal
	}
	return f.remote.Security.Principal()
}

// makeData creates the data directory. Without --data it is temporary, and is kept only if the
// run fails or leaves user topics.
func (f *runFlags) makeData(first []*version) (err error) {
	if f.data != "" {
		return os.MkdirAll(f.data, 0o755)
	}
	name := "pipelines"
	if !f.folder {
		name = first[0].name
	}
	f.data, err = os.MkdirTemp("", "millrace-"+name+"-")
	return err
}

// discard removes the data directory if remove is set.
func (f *runFlags) discard(remove bool) error {
	if !remove {
		return nil
	}
	return os.RemoveAll(f.data)
}

// lookupTimeout bounds log requests after a run, so unreachable brokers cannot stall the summary.
const lookupTimeout = 3 * time.Second

// dataWanted reports whether the data directory holds a failed run to inspect, undelivered rows or user topics.
// last has the latest outcome of each pipeline that was ever opened.
func (r *runner) dataWanted(ctx context.Context, last []outcome) bool {
	f := r.flags
	clientsCouldWrite := f.keepOpen && (f.watch || f.folder || len(last) > 0)
	switch {
	case slices.ContainsFunc(last, func(o outcome) bool { return o.err != nil && o.started }):
		return true
	case !clientsCouldWrite && !slices.ContainsFunc(last, func(o outcome) bool { return o.err == nil }):
		return false
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTimeout)
	defer cancel()
	return f.remote.Brokers == "" && (slices.ContainsFunc(last, func(o outcome) bool { return o.backlog }) || hasTopics(ctx, r.cluster))
}

// hasTopics reports whether the log has topics other than internal ones and those of pipelines.
func hasTopics(ctx context.Context, cluster client.Cluster) bool {
	all, err := client.New(cluster, client.Options{}).ListTopics(ctx)
	return err != nil || slices.ContainsFunc(all, func(t *client.Topic) bool { return !t.Internal && topicname.PipelineOf(t.Name) == "" })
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
