package embedded

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console"
	"github.com/millrace/millrace/internal/run/admin"
	"github.com/millrace/millrace/internal/run/buildinfo"
	"github.com/millrace/millrace/internal/run/pipemetrics"
)

// consoleClient names the console in the log's messages.
const consoleClient = "millrace-console"

// site is a worker's HTTP handler. Its console starts with the first call of Handler, so a program that serves none pays nothing.
type site struct {
	log      console.Log
	logger   *slog.Logger
	wasReady atomic.Bool

	mu      sync.Mutex
	handler http.Handler
	console *console.Console
	ended   func() // see console.Console.Show
}

// Handler serves health, metrics and the console. Package millrace documents it.
func (w *Worker) Handler() http.Handler {
	s := &w.site
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.handler != nil {
		return s.handler
	}
	var build buildinfo.Build
	if info, ok := debug.ReadBuildInfo(); ok {
		build = buildinfo.Of(info)
	}
	if w.alive.Err() == nil {
		s.console = console.New(console.Options{Version: build.Version, Command: "embedded", Certificate: w.address.names})
		s.console.SetLog(s.log)
		s.ended = s.console.Show(w.graph, w.pipeline)
	}
	s.handler = admin.Handler(admin.Options{
		Version: build.Version, Revision: build.Revision, Logger: s.logger,
		Console: http.HandlerFunc(w.serveConsole), Ready: w.ready, Collectors: w.collectors, CheckHost: w.address.checkHost,
	})
	return s.handler
}

// admit sets who can use the console, as `millrace run --brokers` does.
func (s *site) admit(a address, anonymous bool) {
	s.log.Anonymous = anonymous && !a.exposed()
	if a.token != "" {
		s.log.Token, s.log.ReadTokens = a.token, []string{a.readToken(a.url)}
	}
}

func (w *Worker) serveConsole(out http.ResponseWriter, r *http.Request) {
	if w.alive.Err() != nil {
		http.Error(out, ErrStopped.Error(), http.StatusServiceUnavailable)
		return
	}
	w.site.console.ServeHTTP(out, r)
}

// ready returns nil from the end of the pipeline's start to the end of Run. A later restore is no obstacle: it follows
// from another replica's failure, and a load balancer would otherwise drop all replicas at once.
//
// The error lacks the cause of a failure, which can quote a row, because /readyz needs no login.
func (w *Worker) ready() error {
	if w.alive.Err() != nil || w.Link.Err() != nil {
		return ErrStopped
	}
	status := w.pipeline.Status()
	if slices.Contains([]engine.Status{engine.StatusRunning, engine.StatusStandby, engine.StatusPaused}, status) {
		w.site.wasReady.Store(true)
	}
	var err error
	if !w.site.wasReady.Load() {
		err = fmt.Errorf("the pipeline is %s", status)
	}
	if w.node != nil {
		err = errors.Join(err, w.node.Ready())
	}
	return err
}

func (w *Worker) collectors() []admin.Collector {
	all := []admin.Collector{pipemetrics.New(w.graph, w.pipeline)}
	if w.node != nil && w.alive.Err() == nil {
		all = append(all, w.node.Metrics())
	}
	return all
}

// close ends the console's goroutines and event streams, for which the log must still be open.
func (s *site) close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.console != nil {
		s.ended()
		s.console.Close()
	}
	return nil
}
