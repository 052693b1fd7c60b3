package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/wait"
)

const (
	// maxPending bounds the connections that have not completed the handshake. It lets
	// dozens of nodes reconnect at once, and leaves the file descriptors to the logs.
	maxPending = 256
	// acceptPause follows a failed accept, which usually means that descriptors are short.
	acceptPause = 100 * time.Millisecond
)

// accept serves the listener until it is closed.
func (n *Network) accept(ctx context.Context) {
	for {
		raw, err := n.opts.Listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			n.events.warn("cannot accept connections from other nodes", "error", err)
			_ = wait.For(ctx, acceptPause)
			continue
		}
		n.pending.add(raw)
		if !n.spawn(func(ctx context.Context) { n.serve(ctx, raw) }) {
			_ = raw.Close()
		}
	}
}

// serve authenticates a connection and runs its handler.
func (n *Network) serve(ctx context.Context, raw net.Conn) {
	defer raw.Close()
	c, stream, err := n.authenticate(ctx, raw)
	n.pending.remove(raw)
	switch {
	case hungUp(err), errors.Is(err, ErrNoHandler), ctx.Err() != nil: // a probe, a start, a shutdown
	case isFinal(err): // reported by admit or Options.Rejected
	case err != nil:
		n.events.warn("rejected a connection to the node listener, which serves only this cluster's nodes", "from", raw.RemoteAddr().String(), "error", err)
	case c != nil:
		defer c.Close()
		n.adopt(c)
		runUntil(c.done, func(ctx context.Context) { n.handler(stream)(ctx, c) })
	}
}

// authenticate runs the handshakes. For a node that need not be a member it serves the one
// request that it may send, and returns no Conn.
func (n *Network) authenticate(ctx context.Context, raw net.Conn) (c *Conn, stream string, err error) {
	credentials := n.opts.Credentials()
	t := tls.Server(&socket{Conn: raw}, &tls.Config{GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		if n.opts.Seed.wanted(h) {
			return n.opts.Seed.serverConfig(), nil
		}
		if credentials == nil {
			return nil, errNoCredentials
		}
		return credentials.serverConfig(), nil
	}})
	bounded, cancel := context.WithTimeout(ctx, n.opts.Timeout)
	defer cancel()
	err = exchange(bounded, raw, func() (err error) {
		if err = t.Handshake(); err == nil && !slices.Contains([]string{joinProtocol, seedProtocol}, t.ConnectionState().NegotiatedProtocol) {
			c, stream, err = n.answerHello(t, credentials)
		}
		return err
	})
	if err == nil && c == nil {
		err = n.serveJoin(ctx, t)
	}
	return c, stream, err
}

func (n *Network) handler(stream string) func(context.Context, *Conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.handlers[stream]
}

// pendingConns bounds the unauthenticated connections. Refusing new ones at the limit would
// let idle connections lock the cluster's nodes out, so it evicts instead: the oldest
// connection of the host that has the most.
type pendingConns struct {
	mu    sync.Mutex
	conns []pendingConn // oldest first
}

type pendingConn struct {
	raw  net.Conn
	host string
}

func (p *pendingConns) add(raw net.Conn) {
	host, _, _ := net.SplitHostPort(raw.RemoteAddr().String())
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conns = append(p.conns, pendingConn{raw, host}); len(p.conns) <= maxPending {
		return
	}
	counts, most := map[string]int{}, 0
	for _, c := range p.conns {
		counts[c.host]++
		most = max(most, counts[c.host])
	}
	i := slices.IndexFunc(p.conns, func(c pendingConn) bool { return counts[c.host] == most })
	_ = p.conns[i].raw.Close()
	p.conns = slices.Delete(p.conns, i, i+1)
}

func (p *pendingConns) remove(raw net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns = slices.DeleteFunc(p.conns, func(c pendingConn) bool { return c.raw == raw })
}
