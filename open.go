package millrace

import (
	"context"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/net/httpguard"
	"github.com/millrace/millrace/internal/program"
	"github.com/millrace/millrace/internal/run/embedded"
	"github.com/millrace/millrace/internal/run/pipetest"
)

// ErrStopped is wrapped by the errors of a Pipeline whose Run has returned, or that is closed.
var ErrStopped = embedded.ErrStopped

// Pipeline is a worker of a pipeline inside this program. Send feeds its `app` sources, Subscribe reads its `app` sinks, and Get
// its tables. All of them are safe for concurrent use.
type Pipeline struct{ worker *embedded.Worker }

// Open checks the text of a pipeline file and opens its log, which by default runs in this process and listens on no port.
// Mistakes are reported as by `millrace lint`, in a spec.Errors. The caller must Close the pipeline.
func Open(yaml string, opts ...OpenOption) (*Pipeline, error) {
	o := embedded.Options{File: unnamedFile, ReadFile: dsl.ReadFile}
	for _, set := range opts {
		set(&o)
	}
	w, err := embedded.Open(yaml, o)
	if err != nil {
		return nil, err
	}
	return &Pipeline{w}, nil
}

// Run runs the pipeline until ctx ends, Close is called or all sources have ended, which an `app` source never does. It then
// commits, gives the rows on their way a few seconds to arrive, and returns nil. Windows that are open stay so, for the next
// run on the same data. Any other end is an error, as is a stop behind a callback that does not return. A Pipeline runs once.
func (p *Pipeline) Run(ctx context.Context) error { return p.worker.Run(ctx) }

// Close stops Run, waits for it, and releases the data directory. It may be called twice, but not by a subscriber.
func (p *Pipeline) Close() error { return p.worker.Close() }

// Handler serves /readyz, /livez, /metrics and the console, as --admin-listen of `millrace run` does, except for queries. Serve it at the root of
// a listener, or under a path with http.StripPrefix; see [LimitConnections]. /readyz answers 200 from the end of the pipeline's start to the end of Run.
//
// Health and metrics need no login. The console, which can also change topics and pause the pipeline, needs none only for
// a request over loopback, and if the brokers need none. Otherwise it needs the token of [Advertise], and from other machines TLS.
func (p *Pipeline) Handler() http.Handler { return p.worker.Handler() }

// LimitConnections returns a TCP listener for the program's own HTTP server, whose connections share one budget with those of
// all `http_server` sources: a quarter of the limit on open files. Without it, silent connections can take the files
// that pipelines need. At the limit a new connection closes an old one, except during an authorized request to
// [Pipeline.Handler]. Apply it before TLS.
func LimitConnections(l net.Listener) net.Listener { return httpguard.Limit(l) }

// Send gives rows to a source with the verb `app`, and returns nil once they are durable. T needs a field for each column of
// the source's schema. Send waits until the pipeline runs, and while the source has reached its max_backlog.
//
// The rows of a call are stored together or not at all, and can have about 16 MiB as JSON. None is stored if one does not fit
// the schema, or if the error is that of ctx or ErrStopped. After a failure of the log the outcome is unknown.
func Send[T any](ctx context.Context, p *Pipeline, source string, rows ...T) error {
	return program.Send(ctx, p.worker.Link, source, rows)
}

// Subscribe names the function that gets the committed rows of a sink with the verb `app`, one at a time and in order.
// Each field of T reads the column of its name. Every such sink needs one subscriber before Run.
//
// A row comes again, after a pause, if handle returns an error. A Permanent error or a panic makes it an error row.
// After a crash the last rows can come again, with the same ID. handle must return when ctx ends.
func Subscribe[T any](p *Pipeline, sink string, handle func(ctx context.Context, c Change[T]) error) error {
	return program.Subscribe(p.worker.Link, sink, handle)
}

// Get returns the committed rows of a key in a table or in open windows, as `millrace pipeline get` does. A key has a value for each of
// its columns, of a type that fits the column, or nil for null. Rows that were just sent may not count yet. Get waits while the pipeline starts.
//
// The name of a [Keyed] operator stands for its state, of which a key has one or none. If T is the operator's State, Get fills
// it whole, unexported fields included. Any other T reads the columns that `millrace pipeline get` shows.
//
// With [Advertise], Get asks the replica that has the key, and waits through a failover for up to a minute.
// Without it, the error for a key of another worker is an *engine.TableError that names the owner.
func Get[T any](ctx context.Context, p *Pipeline, table string, key ...any) ([]T, error) {
	return embedded.Get[T](ctx, p.worker, table, key)
}

// unnamedFile stands in the positions of a pipeline whose text has no name.
const unnamedFile = "pipeline"

// An OpenOption configures Open.
type OpenOption func(*embedded.Options)

// Data keeps the log and the state in a directory, as `millrace run --data` does, so that the next Open resumes.
// Without it they are in a temporary one, which Close removes.
func Data(dir string) OpenOption { return func(o *embedded.Options) { o.Data = dir } }

// Brokers runs the pipeline on a cluster of Millrace or Kafka, given as host:port. Processes that do so with the same pipeline
// are its workers, if it sets options.workers. Otherwise a new one replaces the last.
func Brokers(addresses ...string) OpenOption {
	return func(o *embedded.Options) { o.Brokers = append([]string{}, addresses...) }
}

// Advertise tells the pipeline's other replicas where this one serves its Handler, so that each answers for every key.
// url is https://HOST:PORT, or http:// on loopback, and then the handler's path, if it has one. "" advertises nothing.
//
// Beyond loopback, or if the brokers need a login, url needs a token of at least 16 characters that all replicas share:
// https://:TOKEN@HOST:PORT. It also logs in to the console. Replicas never send it, and trust the CAs of http.DefaultTransport.
func Advertise(url string) OpenOption { return func(o *embedded.Options) { o.Advertise = url } }

// Security is the TLS configuration and the credentials for Brokers.
type Security = client.Security

// Secure sets the Security of the connections to Brokers.
func Secure(s Security) OpenOption { return func(o *embedded.Options) { o.Security = s } }

// Registry names a schema registry to use instead of the built-in one. Its URL can have a user and a password.
func Registry(url string) OpenOption { return func(o *embedded.Options) { o.Registry = url } }

// StatePolicy has the flags of `millrace run` that let a changed pipeline start: Rebuild for --rebuild-state, Drop for
// --drop-state, AcceptGap and MovedOffsets.
type StatePolicy = engine.StatePolicy

// Allow says what a run may give up. Without it, Run fails if the pipeline would lose state.
func Allow(policy StatePolicy) OpenOption { return func(o *embedded.Options) { o.State = policy } }

// Logger receives the messages of the pipeline and its log. By default slog.Default gets the warnings and errors.
func Logger(logger *slog.Logger) OpenOption { return func(o *embedded.Options) { o.Logger = logger } }

// Named sets the file name that errors give with their positions. The paths in $use start at its folder, and without it
// at the working directory.
func Named(file string) OpenOption { return func(o *embedded.Options) { o.File = file } }

// Files makes $use read from files, such as an embed.FS, and not from the disk.
func Files(files fs.FS) OpenOption {
	return func(o *embedded.Options) {
		o.ReadFile = func(path string) ([]byte, error) { return fs.ReadFile(files, filepath.ToSlash(path)) }
	}
}

// Try gives rows to a pipeline of one source and one sink, lets event time run to its end, and returns what the sink has got:
// the rows of a stream, or the final rows of a table. The first row that fails is an error, unless the pipeline routes or drops it.
//
// It is for tests and examples. It opens no connector, keeps everything in memory, and returns the same every time.
func Try[Out, In any](yaml string, rows ...In) ([]Out, error) {
	g, err := dsl.Parse(unnamedFile, []byte(yaml), dsl.Catalog{ReadFile: dsl.ReadFile})
	if err != nil {
		return nil, err
	}
	return embedded.Try[Out](context.Background(), g, rows)
}

// RunTests runs the `tests:` of a pipeline file as `millrace test` does, and reports each failure to t, which is a *testing.T.
// A file without tests fails.
func RunTests(t interface {
	Helper()
	Context() context.Context
	Errorf(format string, args ...any)
}, path string) {
	t.Helper()
	g, err := dsl.Load(path, dsl.Catalog{})
	if err != nil {
		t.Errorf("%v", err)
		return
	}
	if len(g.Tests) == 0 {
		t.Errorf("%s has no tests", path)
	}
	for i := range g.Tests {
		test := &g.Tests[i]
		if report, err := pipetest.Run(t.Context(), g, test, pipetest.Options{}); err != nil {
			t.Errorf("%s: %v", test.Name, err)
		} else if !report.Passed() {
			t.Errorf("%s:\n%s", test.Name, g.Hide(report.String()))
		}
	}
}
