//go:build unix

package sinks

import (
	"bytes"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
)

// proxy stands between a sink and its server. It can hold back the rest of a request, so that a test
// freezes a worker at a known point.
type proxy struct {
	address  string
	marker   atomic.Pointer[string]
	held     atomic.Bool
	released chan struct{}
	release  func()
}

func startProxy(t *testing.T, server string) *proxy {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &proxy{address: l.Addr().String(), released: make(chan struct{})}
	p.release = sync.OnceFunc(func() { close(p.released) })
	t.Cleanup(func() {
		p.release()
		_ = l.Close()
	})
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			go p.serve(client, server)
		}
	}()
	return p
}

// holdAfter makes the next connection that sends marker stall after it, until release.
func (p *proxy) holdAfter(marker string) { p.marker.Store(&marker) }

func (p *proxy) serve(client net.Conn, address string) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer server.Close()
	go func() {
		_, _ = io.Copy(client, server)
		_ = client.Close()
	}()
	for buffer := make([]byte, 64<<10); err == nil; {
		var n int
		n, err = client.Read(buffer)
		rest := buffer[:n]
		if marker := p.marker.Load(); marker != nil && bytes.Contains(rest, []byte(*marker)) && p.marker.CompareAndSwap(marker, nil) {
			end := bytes.Index(rest, []byte(*marker)) + len(*marker)
			_, _ = server.Write(rest[:end])
			p.held.Store(true)
			<-p.released
			rest = rest[end:]
		}
		_, _ = server.Write(rest) // a server that has gone closes the client
	}
}
