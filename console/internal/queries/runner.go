package queries

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/millrace/millrace/console/internal/api"
	"github.com/millrace/millrace/console/internal/child"
	"github.com/millrace/millrace/console/internal/logpipe"
	"github.com/millrace/millrace/console/internal/slots"
	"github.com/millrace/millrace/console/internal/tablecache"
)

var (
	errTimeout  = errors.New("the query has timed out")
	errShutdown = api.Codef(http.StatusServiceUnavailable, "unavailable", "Millrace is shutting down")
)

// Runner runs each query in a child process. It is safe for concurrent use.
//
//  1. This process compiles no expression and decodes no value of a query. It passes on the child's requests, or
//     answers them from its copy of a table. It parses SQL only to learn the sources.
//  2. An answer is complete before its first byte is sent.
//  3. No child and no file outlives the requests that wait for it, or Close.
//  4. Equal queries share a run. The brokers and the registry confirm for each request that it can read what that run has read.
//  5. An answer has all that was committed when its request arrived, unless the request accepts an older one.
type Runner struct {
	Limits Limits

	dir    string
	logger *slog.Logger
	slots  *slots.Pool
	runs   runs
	tables *tablecache.Cache

	closed   context.Context
	cancel   context.CancelFunc
	requests sync.RWMutex // each holds it for reading, so that Close can wait for them
}

// NewRunner returns a runner of that many queries at once, with temporary files in dir. It removes those of a killed predecessor.
func NewRunner(atOnce int, limits Limits, dir string, logger *slog.Logger) *Runner {
	child.RemoveAbandoned(dir)
	r := &Runner{Limits: limits, dir: dir, logger: logger, slots: slots.NewPool(atOnce)}
	r.runs.newest = map[string]*run{}
	r.tables = tablecache.New(limits.tableBytes(), logger)
	r.closed, r.cancel = context.WithCancel(context.Background())
	return r
}

// Close ends all queries and downloads, and refuses new ones. r may be nil.
func (r *Runner) Close() {
	if r != nil {
		r.cancel()
		r.requests.Lock()
		defer r.requests.Unlock()
		r.tables.Close()
	}
}

// serve runs a query and sends its answer. If it returns an error, it has sent nothing.
func (r *Runner) serve(ctx context.Context, w http.ResponseWriter, q *query) error {
	r.requests.RLock()
	defer r.requests.RUnlock()
	if r.closed.Err() != nil {
		return errShutdown
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(r.closed, func() { cancel(errShutdown) })()
	setDeadline(w, r.Limits.Timeout+sendTimeout)
	ended, err := r.await(ctx, q)
	defer r.runs.leave(ended)
	if err != nil {
		return err
	}
	return r.send(ctx, w, q, ended)
}

// await waits for a run that answers a query. The caller must leave it, also after an error.
func (r *Runner) await(ctx context.Context, q *query) (*run, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, r.Limits.Timeout, errTimeout)
	defer cancel()
	key := q.key()
	var passed *run
	for {
		joined, own := r.join(q, key, passed)
		fit := fits
		if own {
			closes(ctx, joined.done)
		} else {
			fit = joined.await(ctx, q)
		}
		switch err := context.Cause(ctx); {
		case err == errTimeout && !joined.hasSlot.Load():
			return joined, busy("other queries have kept this one waiting for %v; try again, or raise --query-slots", r.Limits.Timeout)
		case err != nil:
			return joined, r.Limits.explain(err)
		case fit == fits:
			return joined, joined.err
		case fit == forbidden:
			key = ""
		}
		r.runs.leave(joined)
		passed = joined
	}
}

// join joins a run other than passed, or else starts the query's own.
func (r *Runner) join(q *query, key string, passed *run) (_ *run, isOwn bool) {
	ctx, cancel := context.WithCancel(context.Background())
	own := &run{key: key, user: q.user, behind: r.slots.Waits(q.user), cancel: cancel, begun: make(chan struct{}), done: make(chan struct{})}
	if joined := r.runs.join(own, passed); joined != own {
		cancel()
		return joined, false
	}
	go func() {
		own.err = r.execute(ctx, q, own)
		r.runs.finish(own)
	}()
	return own, true
}

// execute waits for a slot and runs a query.
func (r *Runner) execute(ctx context.Context, q *query, own *run) error {
	if err := r.slots.Acquire(ctx, q.user); err != nil {
		close(own.begun)
		if err == slots.ErrFull {
			return busy("%d queries are waiting already; try again, send fewer at once, or raise --query-slots", slots.MaxWaiting)
		}
		return err
	}
	defer r.slots.Release()
	own.hasSlot.Store(true)
	preparing, cancel := context.WithTimeout(ctx, r.Limits.shortcutTimeout())
	defer cancel()
	own.began = time.Now()
	own.inputs = findInputs(preparing, q)
	close(own.begun)
	log := &logpipe.Server{Cluster: q.cluster, Registry: q.registry, Topics: q.topics, Reads: &own.reads}
	log.Cached = own.inputs.cached(preparing, r.tables, q.cluster)
	if err := r.runChild(ctx, q.job, log, own); err != nil {
		return r.problem(r.Limits.explain(err))
	}
	return nil
}

// runChild sets a run's answer.
func (r *Runner) runChild(ctx context.Context, j job, log *logpipe.Server, own *run) error {
	dir, err := child.NewDir(r.dir)
	if err != nil {
		return err
	}
	j.Dir = dir.Path
	j.SortBytes = dir.Room(j.Limits.Limits)
	var result outcome
	err = child.Run(ctx, dir, j.Limits.Limits, func(ctx context.Context, in io.Reader, out io.WriteCloser) error {
		return log.Serve(ctx, in, out, j, &result)
	})
	if err == nil && result.Problem != nil {
		err = result.Problem
	}
	if err != nil {
		dir.Remove()
		return err
	}
	own.notes = result.Notes
	return own.takeAnswer(dir)
}

// problem returns the response to a query without an outcome. What a child has printed is not for the visitor.
func (r *Runner) problem(err error) error {
	failure, ended := errors.AsType[*child.Failure](err)
	switch {
	case errors.As(err, new(*api.Problem)), errors.Is(err, context.Canceled):
		return err
	case ended && errors.Is(err, logpipe.ErrRefused):
		return api.Codef(http.StatusForbidden, "forbidden", "%v", failure.Err)
	case ended:
		r.logger.Warn("a query's process ended without an answer", "error", err, "output", failure.Output)
		return api.Errorf(http.StatusInternalServerError, "the query's process ended without an answer (%s); the server's standard error has its output", failure.State)
	}
	return api.Errorf(http.StatusInternalServerError, "the server cannot run a query: %v", err)
}
