//go:build unix

package mysql

import (
	"io"
	"net"
	"sync"
)

// proxy is an address that moves from one server to another in a failover.
type proxy struct {
	net.Listener

	mu      sync.Mutex
	server  string
	clients []net.Conn
}

func startProxy(db *database) *proxy {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	db.check(err)
	db.Cleanup(func() { _ = listener.Close() })
	p := &proxy{Listener: listener}
	go func() {
		for client, err := p.Accept(); err == nil; client, err = p.Accept() {
			p.mu.Lock()
			p.clients = append(p.clients, client)
			go forward(client, p.server)
			p.mu.Unlock()
		}
	}()
	return p
}

// leadTo also ends the connections so far.
func (p *proxy) leadTo(server string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, client := range p.clients {
		_ = client.Close()
	}
	p.server, p.clients = server, nil
}

func forward(client net.Conn, address string) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	go func() {
		defer server.Close()
		_, _ = io.Copy(server, client)
	}()
	_, _ = io.Copy(client, server)
}
