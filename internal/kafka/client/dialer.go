package client

import (
	"context"
	"crypto/tls"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// dialer opens connections for kgo, and lets the watchdog end those that lead nowhere. It is safe for
// concurrent use.
//
// kgo gives up on a broker that the cluster no longer lists, but neither on a seed nor on a connection that
// it is still opening. Requests for any broker keep going to a frozen seed, and each waits ten seconds there,
// one after the other.
type dialer struct {
	tls func() *tls.Config // of a new connection; it returns nil for plaintext

	mu    sync.Mutex
	links map[*link]bool // those that are open, or being opened
}

// link is a connection that knows whether the broker owes it an answer.
type link struct {
	net.Conn
	d         *dialer
	addr      string
	end       context.CancelFunc // ends the dial, or closes the connection
	owedSince atomic.Pointer[time.Time]
}

func (d *dialer) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	alive, end := context.WithCancel(context.Background())
	l := &link{d: d, addr: addr, end: end}
	l.owedSince.Store(new(time.Now()))
	d.add(l)
	dialing, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(alive, cancel)()

	plain := &net.Dialer{Timeout: dialTimeout}
	dial := plain.DialContext
	if config := d.tls(); config != nil {
		dial = (&tls.Dialer{NetDialer: plain, Config: config}).DialContext
	}
	conn, err := dial(dialing, network, addr)
	if err != nil {
		d.remove(l)
		if alive.Err() != nil { // after a timeout, kgo tries another broker
			err = &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded}
		}
		return nil, err
	}
	l.Conn = conn
	context.AfterFunc(alive, func() { _ = l.Close() })
	return l, nil
}

// hangUp ends the connections that have been waiting since before the given time, except those to the
// given brokers. A nil dialer has no connections.
func (d *dialer) hangUp(before time.Time, except []kmsg.MetadataResponseBroker) {
	if d == nil {
		return
	}
	d.mu.Lock()
	links := slices.Collect(maps.Keys(d.links))
	d.mu.Unlock()
	for _, l := range links {
		listed := slices.ContainsFunc(except, func(b kmsg.MetadataResponseBroker) bool { return address(b.Host, b.Port) == l.addr })
		if since := l.owedSince.Load(); !listed && since != nil && since.Before(before) {
			l.end()
		}
	}
}

func (d *dialer) add(l *link) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.links == nil {
		d.links = map[*link]bool{}
	}
	d.links[l] = true
}

func (d *dialer) remove(l *link) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.links, l)
}

func address(host string, port int32) string { return net.JoinHostPort(host, strconv.Itoa(int(port))) }

func (l *link) Write(p []byte) (int, error) {
	l.owedSince.CompareAndSwap(nil, new(time.Now()))
	return l.Conn.Write(p)
}

func (l *link) Read(p []byte) (int, error) {
	n, err := l.Conn.Read(p)
	if n > 0 {
		l.owedSince.Store(nil)
	}
	return n, err
}

func (l *link) Close() error {
	l.d.remove(l)
	return l.Conn.Close()
}
