package peertest

import (
	"context"
	"net"
	"sync"
)

// anyNode in a direction matches every node.
const anyNode = -1

// Links cuts and heals the connections between nodes. A cut behaves like dropped packets under
// TCP: nothing fails, and the bytes arrive after Heal if the connection is still open. The zero
// value has no cuts.
type Links struct {
	mu     sync.Mutex
	cuts   map[direction]bool
	healed chan struct{}
}

type direction struct{ from, to int32 }

// Cut holds back what one node sends to another. The opposite direction keeps working, but
// neither node can open a new connection.
func (l *Links) Cut(from, to int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cuts == nil {
		l.cuts, l.healed = map[direction]bool{}, make(chan struct{})
	}
	l.cuts[direction{from, to}] = true
}

// Isolate cuts a node off from all others, in both directions.
func (l *Links) Isolate(node int32) {
	l.Cut(node, anyNode)
	l.Cut(anyNode, node)
}

// Heal removes all cuts.
func (l *Links) Heal() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cuts != nil {
		close(l.healed)
		l.cuts = nil
	}
}

// Dialer returns a node's peer.Options.Dial.
func (l *Links) Dialer(from int32) func(context.Context, int32, string) (net.Conn, error) {
	return func(ctx context.Context, to int32, address string) (net.Conn, error) {
		if !l.wait(from, to, ctx.Done()) || !l.wait(to, from, ctx.Done()) {
			return nil, ctx.Err()
		}
		raw, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		return &conn{Conn: raw, links: l, direction: direction{from, to}, closed: make(chan struct{})}, nil
	}
}

// wait blocks while a direction is cut. It returns false if done is closed first.
func (l *Links) wait(from, to int32, done <-chan struct{}) bool {
	for {
		l.mu.Lock()
		cut, healed := l.cuts[direction{from, to}] || l.cuts[direction{from, anyNode}] || l.cuts[direction{anyNode, to}], l.healed
		l.mu.Unlock()
		if !cut || from == to {
			return true
		}
		select {
		case <-healed:
		case <-done:
			return false
		}
	}
}

// conn is the dialer's end of a connection. It applies the cuts of both directions.
type conn struct {
	net.Conn
	direction
	links     *Links
	closeOnce sync.Once
	closed    chan struct{}
}

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if !c.links.wait(c.to, c.from, c.closed) {
		return 0, net.ErrClosed
	}
	return n, err
}

func (c *conn) Write(p []byte) (int, error) {
	if !c.links.wait(c.from, c.to, c.closed) {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(p)
}

func (c *conn) Close() error {
	c.closeOnce.Do(func() { close(c.closed) })
	return c.Conn.Close()
}
