// Package admin joins health probes, metrics and the console in one HTTP handler, for the command's admin server and for
// a pipeline inside a Go program. It opens no listener.
package admin

import (
	"fmt"
	"log/slog"
	"net/http"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// maxScrapes limits concurrent scrapes.
const maxScrapes = 3

// Options configures a handler.
type Options struct {
	Version, Revision string
	Logger            *slog.Logger
	// Console gets all other paths, and checks its visitors itself.
	Console http.Handler
	// Ready returns nil, or the reasons why the process is not ready, one per line.
	Ready func() error
	// Collectors returns the present sources of metrics, beside the process's own.
	Collectors func() []Collector
	// CheckHost refuses a request whose Host header may come from DNS rebinding.
	CheckHost func(*http.Request) error
}

// Collector is a source of metrics.
type Collector = prometheus.Collector

// Handler serves /livez, /readyz and /metrics without authentication, and the console.
func Handler(o Options) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", o.readyz)
	mux.Handle("GET /metrics", o.metrics())
	mux.Handle("/", o.Console)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer o.logPanic(r)
		switch err := o.CheckHost(r); {
		case err != nil:
			http.Error(w, err.Error(), http.StatusForbidden)
		case strings.HasPrefix(r.URL.Path, "/v1/"): // mux would redirect a key such as "a//b" to another key
			o.Console.ServeHTTP(w, r)
		default:
			mux.ServeHTTP(w, r)
		}
	})
}

// logPanic logs a handler's panic, and lets the server end the connection without logging it again.
func (o Options) logPanic(r *http.Request) {
	cause := recover()
	if cause == nil {
		return
	}
	if cause != http.ErrAbortHandler {
		o.Logger.Error("an HTTP handler has panicked; please report this", "method", r.Method, "route", r.Pattern, "panic", fmt.Sprint(cause), "stack", string(debug.Stack()))
	}
	panic(http.ErrAbortHandler)
}

func (o Options) readyz(w http.ResponseWriter, _ *http.Request) {
	if err := o.Ready(); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ready")
}

func (o Options) metrics() http.Handler {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), o.buildInfo(), prometheus.CollectorFunc(o.collect))
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes, ErrorHandling: promhttp.ContinueOnError})
}

// buildInfo returns a constant gauge labelled with the build's version.
func (o Options) buildInfo() prometheus.Collector {
	g := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "millrace_build_info", Help: "Always 1; the labels identify the build.",
		ConstLabels: prometheus.Labels{"version": o.Version, "revision": o.Revision, "go": runtime.Version()},
	})
	g.Set(1)
	return g
}

// collect sends the metrics of Collectors. They can start after it is registered, which makes it an unchecked collector.
func (o Options) collect(ch chan<- prometheus.Metric) {
	for _, c := range o.Collectors() {
		c.Collect(ch)
	}
}
