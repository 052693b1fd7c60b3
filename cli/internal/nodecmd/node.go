// Package nodecmd runs a node of the log with its listeners and admin server, for server and for run.
// It also has the commands that prepare a node or work on a stopped one's directory.
package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/registry"
	"github.com/millrace/millrace/internal/run/launch"
	"github.com/millrace/millrace/internal/storage/errno"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log"
)

// Flags configures an in-process log node.
type Flags struct {
	// Registry, if not nil, replaces the built-in schema registry in the console.
	Registry codec.Registry

	listen         listenFlags
	cluster        clusterFlags
	tier           TierFlags
	tierReadOnly   bool
	first          firstUser
	sync           string
	admin          adminFlags
	registryListen string
	settings       settingFlags
	node           log.Options // the fields that flags set directly
}

// Add adds the flags to server or run.
func (n *Flags) Add(c *cobra.Command, b Build) {
	f := c.Flags()
	n.listen.flags(c)
	n.cluster.flags(c)
	n.tier.addForWriting(c, "where backups and the old records of tiered topics go: s3://BUCKET/PATH or a shared directory, the same on all nodes")
	c.Flags().BoolVar(&n.tierReadOnly, "tier-read-only", false, "never write to the tier, and expire or compact nothing: for a copy of a cluster that still runs")
	n.first.flags(c)
	n.admin.flags(c, b)
	f.StringVar(&n.registryListen, "registry-listen", defaultRegistryListen,
		"address for the schema registry, or none; the default is skipped if it is in use, and with --admin-listen none")
	f.StringVar(&n.sync, "sync", "always", "acknowledge after fdatasync (always), or immediately (interval, os)")
	f.BoolVar(&n.node.Insecure, "insecure", false, "allow non-loopback listeners without encryption or authentication")
	f.BoolVar(&n.node.NoAutoCreate, "no-auto-create", false, "disable automatic topic creation")
	f.Int32Var(&n.node.DefaultPartitions, "default-partitions", 1, "default partition count for new topics")
	f.BoolVar(&n.node.Authorize, "authorize", false, "enforce ACLs: deny every request that no ACL allows")
	f.StringArrayVar(&n.node.SuperUsers, "super-user", nil, "principal that bypasses ACLs, as User:NAME; repeatable")
	f.BoolVar(&n.node.AllowIfNoACL, "allow-if-no-acl", false, "with --authorize, allow everyone access to resources that have no ACL")
	f.IntVar(&n.node.MaxPartitions, "max-partitions", 0, "maximum number of partitions across all topics (default 20000)")
	f.Int64Var(&n.node.CompactionBytesPerSecond, "compaction-rate", 0, "compaction I/O limit in bytes per second (default 64 MiB; -1 for unlimited)")
	term.DurationVar(f, &n.node.OffsetsRetention, "offsets-retention", 7*24*time.Hour, "how long to keep the offsets of an empty group; -1s for forever")
	// Only connections are limited here: rate quotas are set at run time.
	f.IntVar(&n.node.MaxConnections, "max-connections", 0, "maximum number of client connections (default 4096)")
	f.IntVar(&n.node.MaxConnectionsPerAddress, "max-connections-per-address", 0, "maximum connections from one address (default a quarter of the total; local clients may use all)")
	f.IntVar(&n.node.MaxConnectionsUnauthenticated, "max-connections-unauthenticated", 0, "maximum connections that have not yet authenticated (default an eighth of the total, from 64 to 1024)")
	f.StringToIntVar(&n.node.MaxConnectionsOfAddress, "max-connections-of", nil, "ADDRESS=N overrides the limit for one address, or lifts it with 0; repeatable")
	n.settings.add(c)
	term.LogFormatFlag(c)
	term.OneOf(c, "sync", &n.sync, "always", "interval", "os")
}

// Node is a running log node with its listeners and admin server.
type Node struct {
	*log.Node
	Addr  string // comma-separated listener addresses; "" if none
	Admin *Admin // nil if disabled
	// Failed is canceled by Close and by retirement, or with a cause when the node can no longer serve.
	Failed   context.Context
	stop     context.CancelCauseFunc
	registry *registryServer // nil if disabled
	serving  sync.WaitGroup
}

// open starts a node in dir and opens its listeners.
func (n *Flags) open(ctx context.Context, dir string, logger *slog.Logger) (*Node, error) {
	listeners, err := n.listen.options()
	if err != nil {
		return nil, err
	}
	if err := n.listen.checkTLSFiles(listeners); err != nil {
		return nil, err
	}
	opts, err := n.options(dir, logger)
	if err != nil {
		return nil, err
	}
	registryServer, err := n.planRegistry(listeners, logger)
	if err != nil {
		return nil, err
	}
	n.admin.queries.dir = dir
	adminServer, err := n.admin.open(logger)
	if err != nil {
		return nil, err
	}
	failed, fail := context.WithCancelCause(context.WithoutCancel(ctx))
	opts.Fatal = func(err error) {
		fail(fmt.Errorf("the node has failed and stopped acknowledging: %w", err))
	}
	opts.Cluster.Waiting = adminServer.setWaiting
	opened, err := log.Open(ctx, opts)
	if err != nil {
		adminServer.Close()
		if errors.Is(err, log.ErrNotMember) && n.cluster.seeds == "" {
			err = fmt.Errorf("--join is empty, and %w: pass the invitation that millrace cluster invite prints", err)
		}
		if errors.Is(err, log.ErrRetired) || errors.Is(err, log.ErrNotMember) { // no restart can help
			err = term.Usage(err)
		}
		return nil, err
	}
	adminServer.setNode(opened)
	result := &Node{Node: opened, Admin: adminServer, Failed: failed, stop: fail, registry: registryServer}
	if err := n.first.add(ctx, opened, logger); err != nil {
		return nil, errors.Join(err, result.Close(ctx))
	}
	if err := result.listen(listeners); err != nil {
		return nil, errors.Join(err, result.Close(ctx))
	}
	users := consoleLog(opened, listeners, n.node.Authorize)
	schemas := registry.New(opened.Session(log.SessionOptions{ClientID: registryClient, Principal: log.EnginePrincipal}), logger)
	if err := registryServer.start(ctx, schemas, users, logger); err != nil {
		return nil, errors.Join(err, result.Close(ctx))
	}
	users.Registry = func(caller client.Cluster) codec.Registry {
		if n.Registry != nil {
			return n.Registry
		}
		return launch.BuiltInRegistry(schemas, caller)
	}
	adminServer.openConsole(users)
	result.serving.Go(func() {
		select {
		case <-opened.Retired():
			fail(nil)
		case <-failed.Done():
		}
	})
	return result, nil
}

// OpenForRun starts the built-in log of a run. No client knows a temporary log yet, so it moves to a
// free port if the default one is taken, as it is wherever Kafka runs.
func (n *Flags) OpenForRun(ctx context.Context, t *term.Terminal, dir string) (*Node, error) {
	remote.WarnExposed(t, n.secrets()...)
	opened, err := n.open(ctx, dir, t.Logger())
	var taken addressInUse
	if errors.As(err, &taken) && !slices.ContainsFunc([]string{"data", "listen", "advertise"}, n.settings.changed) {
		n.listen.listen = []string{"127.0.0.1:0"}
		if opened, err = n.open(ctx, dir, t.Logger()); err == nil {
			t.Warn("notice", fmt.Sprintf("%s is in use, so this run's own log listens on %s; to use the topics of the other, add --brokers %[1]s", string(taken), opened.Addr))
		}
	}
	if errors.As(err, &taken) {
		err = fmt.Errorf("%w; if a node runs there, --brokers %s runs the pipeline over its log", err, string(taken))
	}
	return opened, err
}

// KeyPair returns --tls-cert and --tls-key, which a run over --brokers presents to them.
func (n *Flags) KeyPair() remote.KeyPair { return n.listen.pair }

// TokenFiles returns the paths of --admin-token-file and --admin-login-file.
func (n *Flags) TokenFiles() []string { return []string{n.admin.tokens, n.admin.login} }

// options returns the node's options, except for the Fatal callback.
func (n *Flags) options(dir string, logger *slog.Logger) (log.Options, error) {
	o := n.node
	if o.Authorize && n.first.name != "" {
		o.SuperUsers = append(slices.Clone(o.SuperUsers), "User:"+n.first.name)
	}
	if o.OffsetsRetention == 0 && n.settings.changed("offsets-retention") {
		return log.Options{}, term.Usagef("--offsets-retention 0s: use a positive duration such as 24h, or -1s for forever")
	}
	o.DataDir = launch.LogDir(dir)
	o.Logger = logger
	o.Sync = log.Sync(n.sync)
	o.Cluster = n.cluster.options()
	o.Tier = n.tier.Store
	o.TierReadOnly = n.tierReadOnly
	return o, n.settings.apply(&o)
}

// addressInUse is the error for a listener address that is already bound.
type addressInUse string

func (a addressInUse) Error() string {
	return string(a) + " is in use: choose another address with --listen HOST:PORT, or --listen none"
}

// listen binds all listeners, and then serves them.
func (n *Node) listen(listeners []log.ListenerOptions) error {
	var bound []*log.Listener
	var addrs []string
	for _, o := range listeners {
		l, err := n.ListenOn(o)
		if err != nil {
			for _, l := range bound {
				err = errors.Join(err, l.Close())
			}
			if errno.Is(err, syscall.EADDRINUSE) {
				return addressInUse(o.Address)
			}
			return err
		}
		bound, addrs = append(bound, l), append(addrs, l.Addr())
	}
	n.Addr = strings.Join(addrs, ", ")
	for _, l := range bound {
		n.serving.Go(func() {
			if err := l.Serve(n.Failed); err != nil {
				n.stop(err)
			}
		})
	}
	return nil
}

// Close stops serving, then the node.
func (n *Node) Close(ctx context.Context) error {
	n.Admin.closeConsole()
	n.registry.close()
	err := n.Node.Close(context.WithoutCancel(ctx))
	n.Admin.Close() // last, so that probes see the node become unready
	n.stop(nil)
	n.serving.Wait()
	cause := context.Cause(n.Failed)
	switch {
	case cause == nil || cause == context.Canceled:
		return err
	case errors.Is(err, log.ErrFailed): // err only repeats cause
		return cause
	}
	return errors.Join(cause, err)
}

// PrintMembership prints the node's place in its cluster, unless it is a lone node.
func (n *Node) PrintMembership(w io.Writer) {
	if address := n.NodeAddress(); address != "" {
		fmt.Fprintf(w, "millrace: node %d of cluster %s; other nodes connect to %s\n", n.NodeID(), n.ClusterID(), address)
	}
}

// PrintRetirement explains why the node has stopped, if it was retired.
func (n *Node) PrintRetirement(w io.Writer, data string) {
	if wait.Ready(n.Retired()) {
		fmt.Fprintf(w, "millrace: node %d is retired; the cluster no longer uses %s\n", n.NodeID(), data)
	}
}

// Server returns the command server.
func Server(t *term.Terminal, b Build) *cobra.Command {
	var flags Flags
	var data string
	c := &cobra.Command{
		Use:   "server --data DIR",
		Short: "Run a Kafka-compatible log node without a pipeline",
		Args:  term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if data == "" {
				return term.Usagef("server needs --data: the directory for the log")
			}
			return serve(c.Context(), t, &flags, data)
		},
	}
	c.Flags().StringVar(&data, "data", "", "directory for the log")
	flags.Add(c, b)
	return c
}

func serve(ctx context.Context, t *term.Terminal, flags *Flags, data string) error {
	remote.WarnExposed(t, flags.secrets()...)
	n, err := flags.open(ctx, data, t.Logger())
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) { // stopped while waiting for other nodes
		return nil
	}
	if err != nil {
		return err
	}
	t.SetGrace(term.NodeGrace)
	where := "not listening"
	if n.Addr != "" {
		where = "listening on " + n.Addr + " for Kafka clients"
	}
	t.Notify("listening", where+"; data in "+data, "brokers", n.Addr, "data", data)
	n.PrintMembership(t.Errors())
	if n.Admin != nil {
		fmt.Fprintf(t.Errors(), "millrace: metrics and health at %s://%s\n", n.Admin.scheme(), n.Admin.addr())
	}
	n.PrintRegistry(t)
	n.Admin.PrintLink(t, data)
	select {
	case <-ctx.Done():
	case <-n.Failed.Done():
	}
	defer n.PrintRetirement(t.Errors(), data)
	return n.Close(ctx)
}

// secrets returns the paths of a node's key and password files.
func (n *Flags) secrets() []string {
	return []string{n.listen.pair.Key, n.cluster.key, n.cluster.secret, n.first.password.Path, n.admin.tokens, n.admin.login}
}
