// Package embedded runs a pipeline inside a Go program. It is to millrace.Open what package pipecmd is to
// `millrace run`, without listeners, a terminal, signals or a limit on the heap.
package embedded

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/program"
	"github.com/millrace/millrace/internal/run/launch"
	"github.com/millrace/millrace/internal/schemas/registryclient"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log"
)

// reachTimeout is how long Open waits for the brokers, or for the log of a directory that belongs to a cluster.
const reachTimeout = 30 * time.Second

// ErrStopped is the error of calls that need a running pipeline, once there will be none.
var ErrStopped = errors.New("the pipeline has stopped")

// Options configures a Worker. Package millrace documents the function that sets each.
type Options struct {
	File      string
	ReadFile  func(path string) ([]byte, error)
	Data      string
	Brokers   []string // nil for the built-in log
	Security  client.Security
	Registry  string
	State     engine.StatePolicy
	Logger    *slog.Logger
	Advertise string
}

// Worker is an engine.Pipeline with its log and its data directory.
type Worker struct {
	Link *program.Link

	graph    *dsl.Graph
	name     *launch.Worker
	pipeline *engine.Pipeline
	node     *log.Node // nil with brokers
	address  address
	peers    *http.Client
	site     site
	decoders sync.Map // a tableDecoder for each decoderKey that Get has used

	alive   context.Context // ends with ErrStopped at Close, or with the failure of the built-in log
	end     context.CancelCauseFunc
	running sync.RWMutex   // shared by Run, and taken by Close to wait for it
	closers []func() error // in the order of opening
	closed  func() error
}

// Open parses a pipeline and opens all that it runs on.
func Open(yaml string, o Options) (*Worker, error) {
	g, err := dsl.Parse(o.File, []byte(yaml), dsl.Catalog{ReadFile: o.ReadFile})
	if err != nil {
		return nil, err
	}
	w := &Worker{graph: g}
	w.alive, w.end = context.WithCancelCause(context.Background())
	w.closed = sync.OnceValue(w.close)
	if err := w.open(o); err != nil {
		return nil, errors.Join(w.hide(err), w.Close())
	}
	return w, nil
}

func (w *Worker) open(o Options) (err error) {
	ctx, cancel := context.WithTimeout(w.alive, reachTimeout)
	defer cancel()
	anonymous := o.Brokers == nil || !hasCredentials(o.Security)
	if w.address, err = parseAddress(o.Advertise, anonymous); err != nil {
		return err
	}
	w.site.admit(w.address, anonymous)
	w.peers = newPeerClient()
	w.closers = append(w.closers, func() error { w.peers.CloseIdleConnections(); return nil })
	e := engine.Options{Graph: w.graph, State: &o.State, Console: w.address.url, Logger: newLogger(o.Logger, w.graph.Hide)}
	w.site.logger = e.Logger
	var services launch.Services
	if o.Data == "" {
		if o.Data, err = os.MkdirTemp("", "millrace-"+w.graph.Name+"-"); err != nil {
			return err
		}
		w.closers = append(w.closers, func() error { return os.RemoveAll(o.Data) })
		if o.Brokers == nil {
			services = append(services, connectors.TemporaryLog{})
		}
	}
	if o.Brokers == nil {
		err = w.openLog(ctx, o.Data, &e)
	} else {
		err = w.connect(ctx, o, &e)
	}
	if err != nil {
		return err
	}
	registry := launch.RegistryOf(e.Cluster, e.Logger)
	if o.Registry != "" {
		if registry, err = registryclient.New(registryclient.Options{URL: o.Registry}); err != nil {
			return err
		}
	}
	w.site.log.Registry = func(client.Cluster) codec.Registry { return registry }
	return w.openEngine(ctx, o.Data, e, append(services, registry))
}

// hasCredentials reports whether a client logs in to its brokers, with a user or a certificate.
func hasCredentials(s client.Security) bool {
	return s.User != "" || s.SASL != nil || s.TLS != nil && (len(s.TLS.Certificates) > 0 || s.TLS.GetClientCertificate != nil)
}

// openLog starts the built-in log, and makes it the cluster of e.
func (w *Worker) openLog(ctx context.Context, data string, e *engine.Options) error {
	node, err := log.Open(ctx, log.Options{DataDir: launch.LogDir(data), Logger: e.Logger, Fatal: func(err error) {
		w.end(fmt.Errorf("the log has failed: %w", err))
	}})
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("%s is in use by another pipeline or process; close that, or give each its own directory", data)
	} else if err != nil {
		return err
	}
	w.closers = append(w.closers, func() error { return node.Close(context.Background()) })
	e.Cluster, e.Principal = node.Session(log.SessionOptions{ClientID: launch.EngineClient, Principal: log.EnginePrincipal}), log.EnginePrincipal
	w.node = node
	w.site.log.Cluster = node.Session(log.SessionOptions{ClientID: consoleClient, Principal: log.EnginePrincipal})
	return nil
}

// connect makes the brokers the cluster of e.
func (w *Worker) connect(ctx context.Context, o Options, e *engine.Options) error {
	if len(o.Brokers) == 0 || slices.Contains(o.Brokers, "") {
		return errors.New("the brokers need an address, as host:port")
	}
	// The console gets its own connection: canceling a slow request closes the socket, which would fail the pipeline's too.
	for _, cluster := range []*client.Cluster{&e.Cluster, &w.site.log.Cluster} {
		conn, err := client.Connect(ctx, client.ConnectOptions{Seeds: o.Brokers, Security: o.Security})
		if err != nil {
			return err
		}
		w.closers = append(w.closers, func() error { conn.Close(); return nil })
		*cluster = conn.Cluster()
	}
	if o.Security.User != "" {
		e.Principal = "User:" + o.Security.User
	}
	return nil
}

func (w *Worker) openEngine(ctx context.Context, data string, e engine.Options, services launch.Services) (err error) {
	if w.name, err = launch.ClaimWorker(w.graph, data, "", func(notice string) { e.Logger.Warn(notice) }); err != nil {
		return err
	}
	w.closers = append(w.closers, func() error { w.name.Release(); return nil })
	e.Worker = w.name.Name
	e.StateDir = launch.StateDir(data, w.graph)
	e.Services = services
	w.graph = engine.GraphForPositions(ctx, e)
	w.Link = program.NewLink(w.graph)
	e.Graph, e.Services = w.graph, append(services, w.Link)
	if w.pipeline, err = engine.Open(e); err != nil {
		return err
	}
	w.closers = append(w.closers, func() error {
		w.Link.Stop(ErrStopped)
		return w.pipeline.Close()
	}, w.site.close)
	return nil
}

// Run runs the pipeline until ctx ends, Close is called or the built-in log fails.
func (w *Worker) Run(ctx context.Context) error {
	w.running.RLock()
	defer w.running.RUnlock()
	if w.alive.Err() != nil {
		return context.Cause(w.alive)
	}
	err := w.Link.Start()
	if errors.Is(err, program.ErrStarted) {
		return err
	}
	if err == nil {
		err = w.hide(w.run(ctx))
	}
	if err != nil {
		w.Link.Stop(fmt.Errorf("%w: %w", ErrStopped, err))
	} else {
		w.Link.Stop(ErrStopped)
	}
	return err
}

func (w *Worker) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(w.alive, cancel)()
	err := w.name.Explain(w.pipeline.Run(ctx))
	if cause := context.Cause(w.alive); cause != nil && cause != ErrStopped {
		return cause
	}
	return err
}

// Close stops Run, waits for it, and closes what Open has opened.
func (w *Worker) Close() error { return w.closed() }

func (w *Worker) close() (err error) {
	w.end(ErrStopped)
	w.running.Lock()
	defer w.running.Unlock()
	for _, closer := range slices.Backward(w.closers) {
		err = errors.Join(err, closer())
	}
	return w.hide(err)
}
