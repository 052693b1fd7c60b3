package nodecmd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/console"
	"github.com/millrace/millrace/internal/net/httpguard"
	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/internal/registry"
	"github.com/millrace/millrace/internal/storage/errno"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log"
)

const (
	defaultRegistryListen = "127.0.0.1:8081"
	// registryClient names the registry in the log's messages.
	registryClient = "millrace-registry"
	// registryStartDelay is how long a node's start waits to learn whether the default address is its to take.
	registryStartDelay = time.Second
)

// registryServer is the listener of a node's schema registry. A pipeline in the same process does not need it.
type registryServer struct {
	address  string
	optional bool // the address is the default
	access   registry.Access
	server   *http.Server
	url      atomic.Pointer[string] // set once it listens
	decided  chan struct{}          // closed once an optional address is taken or given up
	stop     context.CancelFunc
	running  sync.WaitGroup
}

// planRegistry checks --registry-listen, and returns nil if nothing is to be served. A node that was told to
// have no admin server opens no HTTP port unasked.
func (n *Flags) planRegistry(listeners []log.ListenerOptions, logger *slog.Logger) (*registryServer, error) {
	s := &registryServer{address: n.registryListen, optional: !n.settings.changed("registry-listen"), stop: func() {}}
	if s.address == "none" || s.optional && (n.admin.listen == "none" || len(listeners) == 0) {
		return nil, nil
	}
	host, _, err := net.SplitHostPort(s.address)
	if err != nil {
		return nil, term.Usagef("--registry-listen %q is not HOST:PORT or none", s.address)
	}
	exposed := !httpguard.Local(host)
	s.access.Anonymous, s.access.Public = admitsAnonymous(listeners, exposed)
	hasTLS := slices.ContainsFunc(listeners, func(o log.ListenerOptions) bool { return o.TLS != nil })
	hasUsers := slices.ContainsFunc(listeners, func(o log.ListenerOptions) bool { return o.SASL != nil && !requiresCertificate(o) })
	switch {
	case !hasUsers && !s.access.Anonymous && s.optional:
		return nil, nil
	case !hasUsers && !s.access.Anonymous:
		return nil, term.Usagef("--registry-listen %s admits whom a --listen admits there without a client certificate, which is nobody: add a sasl_ssl listener", s.address)
	case exposed && !n.node.Insecure && (!hasTLS || s.access.Anonymous):
		return nil, term.Usagef("--registry-listen %s: other machines can reach this address: use a sasl_ssl listener, whose certificate and users it shares, or allow it with --insecure", s.address)
	}
	s.server = &http.Server{
		ErrorLog:          slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
		ReadHeaderTimeout: 5 * time.Second, ReadTimeout: time.Minute, WriteTimeout: time.Minute, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 16 << 10,
	}
	if hasTLS {
		certificates, err := renew.NewListener(renew.ListenerFiles{CertFile: n.listen.pair.Cert, KeyFile: n.listen.pair.Key}, logger)
		if err != nil {
			return nil, term.Usage(err)
		}
		s.server.TLSConfig = reloading(certificates)
	}
	return s, nil
}

// admitsAnonymous reports whether the registry needs no password, and whether that holds for other machines.
// A listener for anonymous clients on loopback does not open a registry beyond it.
func admitsAnonymous(listeners []log.ListenerOptions, exposed bool) (anonymous, public bool) {
	anonymous = len(listeners) == 0
	for _, o := range listeners {
		host, _, _ := net.SplitHostPort(o.Address)
		if o.SASL == nil && !requiresCertificate(o) {
			anonymous, public = true, public || !httpguard.Local(host)
		}
	}
	return public || anonymous && !exposed, public && exposed
}

func requiresCertificate(o log.ListenerOptions) bool {
	return o.TLS != nil && o.TLS.ClientCertificates == log.CertificatesRequire
}

// start serves r to the users of the console's log. s may be nil.
func (s *registryServer) start(ctx context.Context, r *registry.Registry, users console.Log, logger *slog.Logger) error {
	if s == nil {
		return nil
	}
	if users.Authenticate != nil {
		s.access.Authenticate = func(ctx context.Context, user, password, host string) error {
			_, err := users.Authenticate(ctx, user, password, host)
			return err
		}
	}
	if !users.NoACLs {
		s.access.As = users.As
	}
	s.server.Handler = r.Handler(s.access)
	if !s.optional {
		return s.listen(logger)
	}
	ctx, s.stop = context.WithCancel(ctx)
	s.decided = make(chan struct{})
	s.running.Go(func() {
		defer close(s.decided)
		if ownsTopic(ctx, r) {
			_ = s.listen(logger) // nodes that share a machine cannot all have the address
		}
	})
	select {
	case <-s.decided:
	case <-time.After(registryStartDelay): // the topic's leader is another node, which may start later
	}
	return nil
}

// ownsTopic waits until it is known whether another registry keeps its schemas in the log. That one may want the port.
func ownsTopic(ctx context.Context, r *registry.Registry) bool {
	for {
		if foreign, err := r.Foreign(ctx); err == nil {
			return !foreign
		}
		if wait.For(ctx, time.Second) != nil {
			return false
		}
	}
}

func (s *registryServer) listen(logger *slog.Logger) error {
	l, err := net.Listen("tcp", s.address)
	if errno.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%s is in use: choose another address with --registry-listen HOST:PORT, or --registry-listen none", s.address)
	} else if err != nil {
		return fmt.Errorf("--registry-listen: %w", err)
	}
	l = httpguard.Limit(l)
	url := "http://" + l.Addr().String()
	if s.server.TLSConfig != nil {
		l, url = tls.NewListener(l, s.server.TLSConfig), "https://"+l.Addr().String()
	}
	s.url.Store(&url)
	s.running.Go(func() {
		if err := s.server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			logger.Error("the schema registry stopped", "address", s.address, "error", err)
		}
	})
	return nil
}

// close gives requests one second to end. s may be nil.
func (s *registryServer) close() {
	if s == nil {
		return
	}
	s.stop()
	shutDown(s.server)
	s.running.Wait()
}

// PrintRegistry prints the address of the node's schema registry, if it listens.
func (n *Node) PrintRegistry(t *term.Terminal) {
	if n.registry == nil {
		return
	}
	if url := n.registry.url.Load(); url != nil {
		t.Notify("registry", "schema registry at "+*url, "url", *url)
	}
}
