package cluster

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const clientPort, peerPort = 9092, 9190

// Node is a machine of the cluster, whose process is millrace.
type Node struct {
	*Machine
	// Addr is the address for clients, in plaintext.
	Addr string
	// Program, Command and Flags make up the command line of the next start. Command is "server" at first.
	Program        string
	Command, Flags []string

	c          *Cluster
	peerAddr   string
	invitation string
	poweredOff bool
	client     *kgo.Client
	id         atomic.Int32
}

func (c *Cluster) addNode() *Node {
	c.t.Helper()
	m := c.AddMachine(fmt.Sprint("machine", len(c.Nodes())+1))
	n := &Node{
		Machine: m, Addr: m.Address(clientPort), Program: c.opts.Program, Command: []string{"server"}, Flags: slices.Clone(c.opts.Flags),
		c: c, peerAddr: m.Address(peerPort),
	}
	c.mu.Lock()
	c.nodes = append(c.nodes, n)
	c.mu.Unlock()
	if c.opts.Disks {
		n.createDisk()
	}
	n.client = c.Client(kgo.SeedBrokers(n.Addr))
	if c.opts.Prepare != nil {
		c.opts.Prepare(n)
	}
	return n
}

// ID returns the id under which the node last joined.
func (n *Node) ID() int32 { return n.id.Load() }

func (n *Node) String() string { return fmt.Sprint("node ", n.ID()) }

// Dir returns the path under which the test finds the directory of the node's log.
func (n *Node) Dir() string { return n.ns.path(filepath.Join(n.data(), "log")) }

func (n *Node) data() string { return filepath.Join(n.disk, "data") }

// Start starts the process. It does not wait for it, since a node may need others to become ready.
func (n *Node) Start() {
	n.c.t.Helper()
	if n.poweredOff {
		n.boot()
	}
	args := slices.Concat(n.Command, []string{"--verbose", "--data", n.data(), "--listen", n.Addr, "--node-listen", n.peerAddr, "--admin-listen", "none"}, n.Flags)
	if n.ns != nil {
		args = append(args, "--insecure")
	}
	if n.invitation != "" {
		args = append(args, "--join", n.invitation) // at every start, as in a service file
	}
	n.Launch(n.Program, args...)
}

// Join starts a node that has no data with a new invitation, and waits until it serves clients.
func (n *Node) Join() {
	n.c.t.Helper()
	n.invitation = strings.TrimSpace(n.c.Others(n)[0].Run("cluster", "invite"))
	n.Start()
	n.awaitMember()
}

// JoinSeeds starts a node that has seeds but no data, and waits until it serves clients.
func (n *Node) JoinSeeds() {
	n.c.t.Helper()
	n.Start()
	n.awaitMember()
}

func (n *Node) awaitMember() {
	n.c.t.Helper()
	n.c.Await(n.name+" to join", func() error {
		file, err := os.ReadFile(filepath.Join(n.Dir(), "node"))
		if err != nil {
			return err
		}
		const idPosition = 24 + 32 // after the frame's header and two UUIDs
		n.id.Store(int32(binary.BigEndian.Uint32(file[idPosition:])))
		return n.c.View().lists(n)
	})
}

// Run runs a millrace command with this node as --brokers, and returns its standard output.
func (n *Node) Run(args ...string) string {
	n.c.t.Helper()
	out, err := n.Try(args...)
	n.c.must(err)
	return out
}

// Try is Run for a command that may fail.
func (n *Node) Try(args ...string) (string, error) {
	return output(n.c.hub, n.Program, append(args, "--brokers", n.Addr)...)
}

// request sends one request to this node, without retries.
func (n *Node) request(req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return n.client.SeedBrokers()[0].Request(ctx, req)
}
