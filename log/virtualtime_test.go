package log

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"
)

// pipeListener is a listener in memory, for tests under testing/synctest. Waiting for a socket would stop their clock.
type pipeListener struct {
	conns  chan net.Conn
	closed <-chan struct{}
	close  func()
}

// serveOnPipes is serveOn without sockets.
func serveOnPipes(t *testing.T, n *Node, o ListenerOptions) *pipeListener {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	l := &pipeListener{make(chan net.Conn), ctx.Done(), cancel}
	o.Advertised = l.Addr().String()
	config, _, err := o.serverConfig(n.opts.Logger)
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := n.broker.Serve(l, config); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(serving.Wait)
	return l
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case nc := <-l.conns:
		return nc, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error { l.close(); return nil }
func (*pipeListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

// connect is a kgo.Dialer.
func (l *pipeListener) connect(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case l.conns <- far:
		return near, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) dial(t *testing.T) *wire {
	t.Helper()
	nc, err := l.connect(t.Context(), "", "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	_ = nc.SetDeadline(time.Now().Add(30 * time.Second))
	return &wire{t: t, Conn: nc}
}
