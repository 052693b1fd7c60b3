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
// A [Network] of machines also serves other programs, such as workers and Apache Kafka.
//
// It uses only what an operator has: the command line, Kafka's protocol and the documented files.
package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/install"
)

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
type Cluster struct {
	*Network
	opts Options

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
	c := &Cluster{Network: NewNetwork(t, o.Isolated), opts: o}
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
func (c *Cluster) Client(opts ...kgo.Opt) *kgo.Client { return c.ClientOf(c.Brokers(), opts...) }

// Spawn starts millrace as a client of the cluster, for example a pipeline.
func (c *Cluster) Spawn(name string, args ...string) *Process {
	c.t.Helper()
	return c.spawn(c.hub, name, c.opts.Program, append(args, "--brokers", strings.Join(c.Brokers(), ","))...)
}

// Save copies the logs of all processes and the data directories to dir. It kills the processes first.
func (c *Cluster) Save(dir string) error {
	if err := c.SaveLogs(dir); err != nil {
		return err
	}
	for _, n := range c.Nodes() {
		if err := os.CopyFS(filepath.Join(dir, n.name), os.DirFS(n.Dir())); err != nil {
			return err
		}
	}
	return nil
}
