package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync/atomic"
	"time"
)

// Addresses inside the namespaces, which have no route to anywhere else.
const (
	subnet     = "192.0.2." // reserved for documentation (RFC 5737)
	clientPort = "9092"
	peerPort   = "9190"
)

// createHub creates the namespace for the bridge and the clients, or returns why it cannot.
func (c *Cluster) createHub() error {
	if !c.opts.Isolated {
		return errors.New("the cluster was started without Options.Isolated")
	}
	hub, err := newNamespace()
	if err != nil {
		return err
	}
	// Without an address of its own, a bridge may change it whenever a node is added.
	if _, err := output(hub, "ip", "link", "add", "hub", "address", "02:00:00:00:00:fe", "up", "type", "bridge"); err != nil {
		hub.close()
		return err
	}
	c.hub = hub
	c.ip(hub, "address add %s254/24 dev hub", subnet)
	c.ip(hub, "link set lo up")
	return nil
}

// connect gives the node its addresses.
func (n *Node) connect(number int) {
	c := n.c
	if c.hub == nil {
		n.Addr, n.peerAddr = c.freeAddr(), c.freeAddr()
		return
	}
	var err error
	n.ns, err = newNamespace()
	c.must(err)
	n.ip = fmt.Sprint(subnet, number)
	n.Addr, n.peerAddr = net.JoinHostPort(n.ip, clientPort), net.JoinHostPort(n.ip, peerPort)
	c.ip(c.hub, "link add name %s type veth peer name eth0 netns %d", n.name, n.ns.thread)
	c.ip(c.hub, "link set dev %s master hub up", n.name)
	c.ip(n.ns, "address add %s/24 dev eth0", n.ip)
	c.ip(n.ns, "link set eth0 up")
	c.ip(n.ns, "link set lo up")
}

func (c *Cluster) ip(ns *namespace, format string, args ...any) {
	c.t.Helper()
	c.configure(ns, "ip", strings.Fields(fmt.Sprintf(format, args...))...)
}

// A node binds its ports again after each restart, so they lie below the range that systems assign to
// connections, and a test process uses each only once.
var (
	firstPort = 10_000 + rand.Int32N(9_000)
	usedPorts atomic.Int32
)

func (c *Cluster) freeAddr() string {
	for tries := 0; ; tries++ {
		l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", firstPort+usedPorts.Add(1)))
		if err == nil || tries == 100 {
			c.must(err)
			c.must(l.Close())
			return l.Addr().String()
		}
	}
}

// Dial connects a client to a node.
func (c *Cluster) Dial(ctx context.Context, network, addr string) (conn net.Conn, err error) {
	err = c.hub.withNetwork(func() (err error) {
		conn, err = (&net.Dialer{Timeout: time.Second}).DialContext(ctx, network, addr)
		return err
	})
	return conn, err
}

// CanCut returns why this cluster's network cannot be cut, or nil.
func (c *Cluster) CanCut() error {
	if c.hub == nil {
		return c.noHub
	}
	_, err := output(c.hub, "nft", "list", "ruleset")
	return err
}

// Cut drops all packets from one node to another. The sender gets no error.
func (c *Cluster) Cut(from, to *Node) {
	c.t.Helper()
	to.drop("cut", "input", "ip saddr "+from.ip)
}

// CutConnections drops the connections that one node opens to another, like a wrong firewall rule. Those in
// the other direction keep working.
func (c *Cluster) CutConnections(from, to *Node) {
	c.t.Helper()
	to.drop("cut", "input", "ip saddr "+from.ip+" tcp dport "+peerPort)
}

// Isolate cuts a node off from all other nodes. Clients still reach it.
func (c *Cluster) Isolate(n *Node) {
	c.t.Helper()
	for _, other := range c.Nodes() {
		if other != n {
			c.Cut(n, other)
			c.Cut(other, n)
		}
	}
}

// Heal ends all cuts.
func (c *Cluster) Heal() {
	c.t.Helper()
	for _, n := range c.Nodes() {
		n.deleteRules("cut")
	}
}

// drop adds a filter rule to the named table in the node's namespace.
func (n *Node) drop(table, hook, match string) {
	n.c.t.Helper()
	n.c.configure(n.ns, "nft", fmt.Sprintf("table ip %s { chain %s { type filter hook %[2]s priority 0; %s drop; }; }", table, hook, match))
}

func (n *Node) deleteRules(table string) {
	n.c.t.Helper()
	n.c.configure(n.ns, "nft", fmt.Sprintf("add table ip %s; delete table ip %[1]s", table))
}
