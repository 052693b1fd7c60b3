// Package peer connects the nodes of a cluster: mutual TLS 1.3 on a listener that serves
// nothing else, addressed by node id. It carries bytes and knows neither the metadata nor
// partitions; their packages register handlers.
//
//	network := peer.New(peer.Options{Listener: l, NodeID: 1, ...})
//	network.Handle("heartbeat", handler)
//	network.Start(membership)
//	response, err := network.Call(ctx, 2, "heartbeat", request)
//
// It never retries a message. docs/internals/node-protocol.md describes the wire format.
package peer

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/wait"
)

var (
	// ErrNotSent means that no handler has seen the request, so repeating it is safe.
	ErrNotSent = errors.New("request not sent")
	// ErrRefused means that the node's machine is up, but nothing listens at its address.
	ErrRefused = errors.New("connection refused")
	// ErrClosed means that this node has closed the connection or the Network.
	ErrClosed = errors.New("connection closed")
)

// Options configures a Network. The fields up to Credentials are required.
type Options struct {
	// Listener accepts the other nodes. The Network closes it.
	Listener net.Listener
	// Address is the host:port at which the other nodes reach Listener.
	Address            string
	Cluster, Directory [16]byte
	NodeID             int32
	// Credentials is called for every handshake. It returns nil while the node has none.
	Credentials func() *Credentials

	// Seeds are the addresses of the members, for as long as Membership knows none.
	Seeds map[int32]string
	// Rejected is called whenever a member sends this node a final Rejection.
	Rejected func(by int32, r *Rejection)
	// Seed, if not nil, answers the nodes that have the cluster's secret.
	Seed *Seed
	// Timeout bounds a handshake, and the silence on a connection; 0 means 5 s.
	Timeout time.Duration
	// Dial opens a TCP connection to a node; nil means a net.Dialer.
	Dial func(ctx context.Context, node int32, address string) (net.Conn, error)
	// Now returns the time of day; nil means time.Now.
	Now func() time.Time
	// Logger logs unreachable nodes and rejected connections; nil means slog.Default.
	Logger *slog.Logger
}

// Membership is a node's view of the cluster. Its methods are called concurrently.
type Membership interface {
	// Addresses returns the members' addresses by node id.
	Addresses() map[int32]string
	// Greeting returns the Greeting for this node's Hello.
	Greeting() []byte
	// Admit decides whether to talk to an authenticated node of this cluster, whichever side
	// has dialed. The other node receives the error as a *Rejection.
	Admit(Hello) error
}

// Network is one node's end of all connections between nodes. It is safe for concurrent use.
//
// One connection per pair of nodes would be simplest, but a heartbeat would then queue behind
// megabytes of records and a busy node would look dead. So every stream, and the calls of
// every method, have a TCP connection of their own, and the kernel shares the link.
//
//  1. No handler runs, and Dial does not return, before each side has verified the other's
//     certificate and admitted its Hello.
//  2. A connection reaches the node that was asked for, whoever has its address now.
//  3. A connection that is silent for Options.Timeout is closed. The next use dials again.
//  4. After ErrNotSent the handler has not run; after a *RemoteError it has. After any other
//     error the outcome is unknown.
type Network struct {
	opts       Options
	started    chan struct{}
	membership Membership // set before started is closed
	addresses  addressBook
	pending    pendingConns
	events     *eventLog

	closed     chan struct{} // closed under mu
	goroutines sync.WaitGroup

	mu       sync.Mutex
	handlers map[string]func(context.Context, *Conn)
	join     func(context.Context, []byte) []byte
	conns    map[*Conn]struct{}
	callers  map[route]*caller
}

// New returns a Network that makes and accepts no connections until Start.
func New(o Options) *Network {
	o.Timeout = cmp.Or(o.Timeout, 5*time.Second)
	o.Logger = cmp.Or(o.Logger, slog.Default())
	if o.Dial == nil {
		o.Dial = func(ctx context.Context, _ int32, address string) (net.Conn, error) { return dialTCP(ctx, address) }
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	n := &Network{
		opts: o, started: make(chan struct{}), closed: make(chan struct{}),
		addresses: addressBook{working: map[int32]string{}},
		events:    newEventLog(o.Logger),
		handlers:  map[string]func(context.Context, *Conn){greetStream: func(context.Context, *Conn) {}},
		conns:     map[*Conn]struct{}{}, callers: map[route]*caller{},
	}
	n.Handle(methodDialBack, n.dialBack)
	return n
}

// Start begins to accept connections and greets every member. It must be called only once.
func (n *Network) Start(m Membership) {
	n.membership = m
	close(n.started)
	n.spawn(n.accept)
	for node := range n.members() {
		if node != n.opts.NodeID {
			n.spawn(func(ctx context.Context) { n.greet(ctx, node) })
		}
	}
}

// NodeID returns this node's id.
func (n *Network) NodeID() int32 { return n.opts.NodeID }

// Address returns the address at which the other nodes reach this one.
func (n *Network) Address() string { return n.opts.Address }

// HandleStream serves the connections that other nodes Dial with this name, each on its own
// goroutine. ctx ends with the connection, which is closed when the handler returns. Streams
// and methods share their names; a later handler replaces an earlier one for new connections.
func (n *Network) HandleStream(name string, handler func(context.Context, *Conn)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.handlers[name] = handler
}

// Disconnect closes all connections with a node. When that node dials again,
// Membership.Admit can tell it why.
func (n *Network) Disconnect(node int32) {
	for _, c := range n.openConns() {
		if c.Node() == node {
			c.fail(ErrClosed)
		}
	}
}

// DisconnectUntrusted closes the connections whose certificate Options.Credentials no longer accepts.
func (n *Network) DisconnectUntrusted() {
	for _, c := range n.openConns() {
		n.closeIfUntrusted(c)
	}
}

func (n *Network) closeIfUntrusted(c *Conn) {
	if c.verifiedBy.External {
		return
	}
	if now := n.opts.Credentials(); now != c.verifiedBy && verify(c.chain, now.Authorities, x509.ExtKeyUsageAny) != nil {
		c.fail(ErrClosed)
	}
}

// Close closes the listener and all connections, and waits for the handlers. It is idempotent.
func (n *Network) Close() {
	n.mu.Lock()
	if !wait.Ready(n.closed) {
		close(n.closed)
	}
	n.mu.Unlock()
	_ = n.opts.Listener.Close()
	for _, c := range n.openConns() {
		c.fail(ErrClosed)
	}
	n.goroutines.Wait()
}

// spawn runs f on a goroutine that Close cancels and waits for. After Close it returns false.
func (n *Network) spawn(f func(context.Context)) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if wait.Ready(n.closed) {
		return false
	}
	n.goroutines.Go(func() { runUntil(n.closed, f) })
	return true
}

// adopt watches an established connection until it ends. After Close it closes the connection.
func (n *Network) adopt(c *Conn) {
	defer n.closeIfUntrusted(c) // DisconnectUntrusted may have run during the handshake
	n.mu.Lock()
	defer n.mu.Unlock()
	if wait.Ready(n.closed) {
		c.fail(ErrClosed)
		return
	}
	n.conns[c] = struct{}{}
	n.goroutines.Go(func() {
		c.watch(n.opts.Timeout)
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.conns, c)
	})
}

func (n *Network) openConns() []*Conn {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Keys(n.conns))
}

// runUntil calls f with a context that ends when done is closed.
func runUntil(done <-chan struct{}, f func(context.Context)) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	wg.Go(func() {
		select {
		case <-done:
			cancel()
		case <-ctx.Done():
		}
	})
	f(ctx)
}
