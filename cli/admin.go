package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/spf13/cobra"

	"github.com/millrace/millrace/log"
)

// defaultAdminListen is the default address of a server's metrics and health endpoints.
const defaultAdminListen = "127.0.0.1:9644"

// adminFlags configures the admin HTTP server.
type adminFlags struct {
	listen   string
	insecure bool
	given    func() bool // reports whether --admin-listen was set
}

// flags registers the flags with listen as the default address. A node still starts if the
// default is in use, so that two nodes can share a machine.
func (f *adminFlags) flags(c *cobra.Command, listen string) {
	f.given = func() bool { return c.Flags().Changed("admin-listen") }
	c.Flags().StringVar(&f.listen, "admin-listen", listen, "address for /metrics, /livez and /readyz, or none")
	c.Flags().BoolVar(&f.insecure, "admin-insecure", false, "allow a non-loopback --admin-listen; anyone who can reach it can read it")
}

// admin is a node's read-only HTTP server: /metrics for Prometheus, /livez and /readyz for
// health probes.
//
// It has no encryption or authentication, yet exposes topic, group and listener names. It therefore
// listens on loopback by default, where it also checks the Host header to defeat DNS rebinding.
type admin struct {
	listener net.Listener
	server   *http.Server
	node     atomic.Pointer[log.Node]
	waiting  atomic.Pointer[string] // what the node waits for while it starts
	done     chan struct{}
}

// open starts the server, or returns nil if it has no address. The server reports the node as
// starting until setNode is called.
func (f *adminFlags) open(logger *slog.Logger) (*admin, error) {
	if f.listen == "none" {
		return nil, nil
	}
	if err := f.check(); err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", f.listen)
	switch {
	case errors.Is(err, syscall.EADDRINUSE) && !f.given():
		logger.Warn("metrics and health are not served: the address is in use; choose another with --admin-listen HOST:PORT", "address", f.listen)
		return nil, nil
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("%s is in use: choose another address with --admin-listen HOST:PORT, or --admin-listen none", f.listen)
	case err != nil:
		return nil, fmt.Errorf("--admin-listen: %w", err)
	}
	a := &admin{listener: l, done: make(chan struct{})}
	a.server = &http.Server{
		Handler: a.handler(), ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
		ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 10 * time.Second, WriteTimeout: time.Minute, IdleTimeout: 2 * time.Minute,
		MaxHeaderBytes: 16 << 10,
	}
	go func() {
		defer close(a.done)
		if err := a.server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			logger.Error("the metrics and health server stopped", "address", l.Addr().String(), "error", err)
		}
	}()
	return a, nil
}

// check rejects a non-loopback address unless --admin-insecure is set.
func (f *adminFlags) check() error {
	host, _, err := net.SplitHostPort(f.listen)
	if err != nil {
		return usagef("--admin-listen %q is not HOST:PORT or none", f.listen)
	}
	if !f.insecure && !isLocal(host) {
		return usagef("--admin-listen %s: other machines can reach this address, and there is neither encryption nor authentication: "+
			"use 127.0.0.1, or allow it with --admin-insecure", f.listen)
	}
	return nil
}

// isLocal reports whether host is localhost or a loopback address.
func isLocal(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.Unmap().IsLoopback()
}

func (a *admin) addr() string { return a.listener.Addr().String() }

// setNode sets the node to report on.
func (a *admin) setNode(n *log.Node) {
	if a != nil {
		a.node.Store(n)
	}
}

// setWaiting sets what a starting node waits for.
func (a *admin) setWaiting(reason string) {
	if a != nil {
		a.waiting.Store(&reason)
	}
}

// close shuts the server down, giving in-flight requests one second. a may be nil.
func (a *admin) close() {
	if a == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if a.server.Shutdown(ctx) != nil {
		_ = a.server.Close()
	}
	<-a.done
}

func (a *admin) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", a.readyz)
	mux.Handle("GET /metrics", a.metrics())
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "/livez\n/readyz\n/metrics") })
	if ip, err := netip.ParseAddrPort(a.addr()); err == nil && ip.Addr().IsLoopback() {
		return requireLocalHost(mux)
	}
	return mux
}

// requireLocalHost rejects requests whose Host header is not local.
func requireLocalHost(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host, _, err := net.SplitHostPort(r.Host)
		if err != nil {
			host = r.Host
		}
		if !isLocal(host) {
			http.Error(w, "this address only serves requests to localhost", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// readyz responds with "ready", or with the reasons why the node is not, one per line.
func (a *admin) readyz(w http.ResponseWriter, _ *http.Request) {
	err := errors.New("the node is starting")
	if n := a.node.Load(); n != nil {
		err = n.Ready()
	} else if reason := a.waiting.Load(); reason != nil {
		err = fmt.Errorf("%w\n%s", err, *reason)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ready")
}

// maxScrapes limits concurrent scrapes.
const maxScrapes = 3

// metrics serves process metrics, plus the node's once it has started.
func (a *admin) metrics() http.Handler {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), newBuildInfo(), &nodeMetrics{a})
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes, ErrorHandling: promhttp.ContinueOnError})
}

// newBuildInfo returns a constant gauge labelled with the build's version.
func newBuildInfo() prometheus.Collector {
	v := buildVersion()
	g := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "millrace_build_info", Help: "Always 1; the labels identify the build.",
		ConstLabels: prometheus.Labels{"version": v.Version, "revision": v.Revision, "go": v.Go},
	})
	g.Set(1)
	return g
}

// nodeMetrics collects the metrics of a node that may still be starting.
type nodeMetrics struct{ a *admin }

// Describe implements prometheus.Collector. Sending nothing makes the collector unchecked.
func (nodeMetrics) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (m *nodeMetrics) Collect(ch chan<- prometheus.Metric) {
	if n := m.a.node.Load(); n != nil {
		n.Metrics().Collect(ch)
	}
}
