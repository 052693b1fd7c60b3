package workers

import (
	"context"
	"net"
	"os"
	"sync"
	"syscall"

	"github.com/millrace/millrace/conformance/cluster"
)

// dialer connects the test's own clients, and keeps them away from a broker that the test has struck. They would
// need up to a minute to give up on a frozen one, and their pause would count as the pipeline's.
type dialer struct {
	nw *cluster.Network

	mu      sync.Mutex
	avoided string
	conns   map[string][]net.Conn // by address
}

func (d *dialer) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if addr == d.avoided {
		return nil, &net.OpError{Op: "dial", Net: network, Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	}
	conn, err := d.nw.Dial(ctx, network, addr)
	if err == nil {
		d.conns[addr] = append(d.conns[addr], conn)
	}
	return conn, err
}

// avoid closes the connections to an address, and refuses new ones until the next call.
func (d *dialer) avoid(addr string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, conn := range d.conns[addr] {
		_ = conn.Close()
	}
	d.avoided, d.conns[addr] = addr, nil
}
