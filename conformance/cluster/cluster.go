// Package cluster runs a cluster of real millrace processes for tests, and breaks it: it kills and pauses
// nodes, cuts the network and the power, and fills and stalls disks.
//
//	c := cluster.Start(t, cluster.Options{Isolated: true})
//	n := c.Controller()
//	c.Isolate(n)
//	c.AwaitFailover(n)
//	c.Heal()
//	c.StopAndCompare()
//
// It uses only what an operator has: the command line, Kafka's protocol and the documented files.
package cluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/install"
)

// timeout bounds every wait and command. It is generous because the machine may be busy.
const timeout = 90 * time.Second

// Options configures a Cluster.
type Options struct {
	// Isolated gives each node a network and a mount namespace. Without the rights for that, the nodes run
	// on loopback, and the first fault that needs a namespace skips the test.
	Isolated bool
	// Disks gives each node of an isolated cluster a small file system, for PowerCut and FillDisk.
	Disks bool
	// Program is the millrace program; "" builds it.
	Program string
	// Flags are added to every node's command line.
	Flags []string
	// Prepare, if set, can change a node before its first start.
	Prepare func(*Node)
}

// Cluster is a running cluster, of three nodes at first. Dial, Client, Brokers, Nodes, Node and View are safe
// for concurrent use. All other methods, and those of its nodes, belong to the test's goroutine, and end the
// test if they fail.
//
// An isolated cluster leaves nothing behind, even if the test is killed, and never changes the host's network
// or mounts. Its namespaces have no names: threads of the test hold them. When those threads end, the kernel
// kills the processes and removes the interfaces, filter rules, mounts and loop devices.
type Cluster struct {
	t    testing.TB
	opts Options
	dir  string
	// hub holds the bridge and the clients. On loopback it is nil, and noHub is the reason.
	hub       *namespace
	noHub     error
	processes []*Process

	mu    sync.Mutex // guards nodes
	nodes []*Node
}

// Start starts three nodes and waits until all of them vote. The end of the test stops them.
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	if o.Program == "" {
		var err error
		if o.Program, err = install.Millrace(); err != nil {
			t.Fatal(err)
		}
	}
	c := &Cluster{t: t, opts: o, dir: t.TempDir()}
	t.Cleanup(c.close)
	c.noHub = c.createHub()
	first := c.addNode()
	first.Start()
	first.awaitMember()
	c.Join()
	c.Join()
	c.AwaitVoters(3)
	return c
}

// Join adds a node by invitation and waits until it serves clients.
func (c *Cluster) Join() *Node {
	c.t.Helper()
	n := c.addNode()
	n.Join()
	return n
}

// AddSeeds gives every node the addresses of all as seeds, from its next start on.
func (c *Cluster) AddSeeds() {
	c.t.Helper()
	secret := filepath.Join(c.dir, "node.secret")
	c.must(os.WriteFile(secret, []byte(strings.Repeat("s", 32)), 0o600))
	var seeds []string
	for _, n := range c.Nodes() {
		seeds = append(seeds, n.peerAddr)
	}
	for _, n := range c.Nodes() {
		n.Flags = append(n.Flags, "--seeds", strings.Join(seeds, ","), "--node-secret-file", secret)
	}
}

// Nodes returns all nodes, running or not, in the order in which they were added.
func (c *Cluster) Nodes() []*Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.nodes)
}

// Node returns the node with the given id, or nil.
func (c *Cluster) Node(id int32) *Node {
	for _, n := range c.Nodes() {
		if n.ID() == id {
			return n
		}
	}
	return nil
}

// Others returns the running nodes except the given ones.
func (c *Cluster) Others(except ...*Node) []*Node {
	return slices.DeleteFunc(c.Nodes(), func(n *Node) bool { return !n.up.Load() || slices.Contains(except, n) })
}

// Brokers returns the client addresses of the running nodes.
func (c *Cluster) Brokers() []string {
	var addrs []string
	for _, n := range c.Others() {
		addrs = append(addrs, n.Addr)
	}
	return addrs
}

// Client returns a client of the cluster. The end of the test closes it.
func (c *Cluster) Client(opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(c.Brokers()...), kgo.Dialer(c.Dial), kgo.DisableClientMetrics(), kgo.AlwaysRetryEOF(),
		kgo.MetadataMinAge(100 * time.Millisecond),
	}, opts...)...)
	if err != nil {
		panic(err) // conflicting options
	}
	c.t.Cleanup(cl.Close)
	return cl
}

// Spawn starts millrace as a client of the cluster, for example a pipeline.
func (c *Cluster) Spawn(name string, args ...string) *Process {
	c.t.Helper()
	return c.spawn(c.hub, name, c.opts.Program, append(args, "--brokers", strings.Join(c.Brokers(), ","))...)
}

// Await polls until the condition returns nil. It fails the test with the condition's last error after a
// generous time, and at once if a process has ended unexpectedly.
func (c *Cluster) Await(what string, condition func() error) {
	c.t.Helper()
	var last error
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		for _, p := range c.processes {
			p.checkAlive()
		}
		err := condition()
		if err == nil {
			if took := time.Since(began); took > 10*time.Second && last != nil {
				c.t.Logf("waited %.0f s for %s, last because: %v", took.Seconds(), what, last)
			}
			return
		}
		if last = err; time.Since(began) > timeout {
			c.t.Fatalf("waited %v for %s: %v", timeout, what, err)
		}
	}
}

// Save copies the logs of all processes and the data directories to dir. It kills the processes first.
func (c *Cluster) Save(dir string) error {
	c.killAll()
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(c.dir, "logs"))); err != nil {
		return err
	}
	for _, n := range c.Nodes() {
		if err := os.CopyFS(filepath.Join(dir, n.name), os.DirFS(n.Dir())); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) killAll() {
	for _, p := range slices.Backward(c.processes) { // a tracer before the node that it holds
		p.kill()
	}
}

func (c *Cluster) close() {
	c.killAll()
	for _, n := range c.Nodes() {
		if c.t.Failed() && n.process != nil {
			c.t.Logf("the log of %v ends:\n%s", n, n.process.tail(5))
		}
		n.ns.close()
	}
	c.hub.close()
}

// output runs a command in a namespace and returns its standard output.
func output(ns *namespace, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var stdout, stderr strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := ns.start(cmd)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s%s", filepath.Base(program), strings.Join(args, " "), err, &stdout, &stderr)
	}
	return stdout.String(), nil
}

// configure runs a command that changes a namespace. It never runs on the host.
func (c *Cluster) configure(ns *namespace, program string, args ...string) {
	c.t.Helper()
	if ns == nil {
		c.t.Skipf("this fault needs namespaces: %v", c.noHub)
	}
	_, err := output(ns, install.Need(c.t, program), args...)
	c.must(err)
}

func (c *Cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}
