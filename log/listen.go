package log

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"syscall"

	"github.com/millrace/millrace/internal/storage/errno"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/server"
)

// Listener is a bound address; for localhost, both the IPv4 and the IPv6 one.
type Listener struct {
	node      *Node
	config    *server.Listener
	listeners []net.Listener
	// unregistered is the entry that ListenOn could not commit for lack of a majority, or nil.
	unregistered *meta.Listener
}

// Serve listens on addr and serves Kafka clients there until ctx ends or the node
// is closed; then it returns nil. It may be called for several addresses. To know
// the address before serving, use Listen.
func (n *Node) Serve(ctx context.Context, addr string) error {
	l, err := n.Listen(addr)
	if err != nil {
		return err
	}
	return l.Serve(ctx)
}

// Listen is like ListenOn, without TLS or authentication.
func (n *Node) Listen(addr string) (*Listener, error) {
	return n.ListenOn(ListenerOptions{Address: addr, Advertised: n.opts.Advertised})
}

// ListenOn binds an address and registers the listener in the metadata.
//
// A non-loopback address fails with ErrInsecure unless the listener is encrypted and
// authenticated or Options.Insecure is set. An address in use fails with
// syscall.EADDRINUSE.
func (n *Node) ListenOn(o ListenerOptions) (*Listener, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	config, certs, err := o.serverConfig(n.opts.Logger)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", o.Address, err)
	}
	l := &Listener{node: n, config: config}
	if err := l.bind(&o); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	if err := l.register(&o); err != nil {
		return nil, errors.Join(fmt.Errorf("listen on %s: register the listener: %w", o.Address, err), l.Close())
	}
	n.firstAddr.CompareAndSwap(nil, l.listeners[0].Addr().(*net.TCPAddr))
	if certs != nil {
		n.certificates.Store(config.Name, certs)
	}
	if o.SASL != nil && !n.hasUsers() {
		n.opts.Logger.Warn("nobody can authenticate yet, because there is no user: start with --first-user, or create one over a listener without SASL (millrace user create)",
			"listener", config.Name, "address", l.Addr())
	}
	n.warnOfAnonymousAccess(l.Addr(), o.authenticates())
	return l, nil
}

// warnOfAnonymousAccess warns once if the node has anonymous and authenticated listeners
// but no authorization: anonymous clients could then set any user's password.
func (n *Node) warnOfAnonymousAccess(addr string, authenticated bool) {
	at := &n.anonymousAddr
	if authenticated {
		at = &n.authenticatedAddr
	}
	first := at.CompareAndSwap(nil, &addr)
	anonymous, login := n.anonymousAddr.Load(), n.authenticatedAddr.Load()
	if !first || anonymous == nil || login == nil || n.opts.Authorize {
		return
	}
	n.opts.Logger.Warn("authorization is off, so clients of the anonymous listener can do everything, including setting passwords: "+
		"start with --authorize --super-user User:NAME, or require authentication on every listener", "anybody", *anonymous, "login", *login)
}

// bind binds the listener's address, or both addresses of localhost.
func (l *Listener) bind(o *ListenerOptions) error {
	host, port, _ := net.SplitHostPort(o.Address) // validated
	hosts := []string{host}
	if host == "localhost" {
		hosts = []string{"127.0.0.1", "::1"}
	}
	for i, h := range hosts {
		if err := l.node.mayListen(h, o); err != nil {
			return err
		}
		nl, err := net.Listen("tcp", net.JoinHostPort(h, port))
		if err != nil {
			if i > 0 && errno.Is(err, syscall.EADDRNOTAVAIL) {
				continue // a machine without IPv6
			}
			return listenError(o.Address, err)
		}
		l.listeners = append(l.listeners, nl)
		port = strconv.Itoa(nl.Addr().(*net.TCPAddr).Port) // the same for both
	}
	return nil
}

// mayListen rejects an insecure listener on a non-loopback host.
func (n *Node) mayListen(host string, o *ListenerOptions) error {
	why := o.insecureReason()
	if n.opts.Insecure || why == "" {
		return nil
	}
	ips := []net.IP{net.ParseIP(host)}
	if ips[0] == nil {
		var err error
		if host == "" {
			ips[0] = net.IPv4zero
		} else if ips, err = net.LookupIP(host); err != nil {
			return fmt.Errorf("listen on %s: %w", o.Address, err)
		}
	}
	for _, ip := range ips {
		if !ip.IsLoopback() {
			return fmt.Errorf("listen on %s: other machines can reach it, %s: %w", o.Address, why, ErrInsecure)
		}
	}
	return nil
}

// ErrInsecure is returned for a non-loopback listener that lacks TLS or authentication.
var ErrInsecure = errors.New("listen on localhost, with TLS and authentication, or allow it explicitly (--insecure, Options.Insecure)")

// listenError adds the address and advice to a bind error.
func listenError(addr string, err error) error {
	switch {
	case errno.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("listen on %s: the port is in use: stop the process that has it, or choose another port: %w", addr, syscall.EADDRINUSE)
	case errno.Is(err, syscall.EACCES):
		return fmt.Errorf("listen on %s: this user may not use the port: choose one above 1023: %w", addr, syscall.EACCES)
	}
	return fmt.Errorf("listen on %s: %w", addr, err)
}

// Addr returns the address that local clients connect to.
func (l *Listener) Addr() string { return l.listeners[0].Addr().String() }

// Serve serves clients until ctx ends or the node or the listener is closed; then
// it returns nil. Connections that are open then stay open until the node closes.
func (l *Listener) Serve(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	if l.unregistered != nil {
		ctx, cancel := context.WithCancel(ctx)
		var registering sync.WaitGroup
		defer registering.Wait()
		defer cancel()
		registering.Go(func() { l.registerLate(ctx) })
	}
	ended := make(chan error)
	for _, nl := range l.listeners {
		go func() { ended <- l.node.broker.Serve(nl, l.config) }()
	}
	var errs []error
	for range l.listeners {
		if err := <-ended; err != nil {
			l.node.failedAddr.Store(new(l.Addr()))
			errs = append(errs, fmt.Errorf("serve %s: %w", l.Addr(), err), l.Close())
		}
	}
	return errors.Join(errs...)
}

// Close stops accepting. It may be called more than once.
func (l *Listener) Close() error {
	var errs []error
	for _, nl := range l.listeners {
		if err := nl.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			errs = append(errs, fmt.Errorf("close listener %s: %w", nl.Addr(), err))
		}
	}
	return errors.Join(errs...)
}
