package queries

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/console/internal/api"
	"github.com/millrace/millrace/console/internal/child"
	"github.com/millrace/millrace/console/internal/logpipe"
	"github.com/millrace/millrace/console/internal/slots"
)

var (
	errTimeout  = errors.New("the query has timed out")
	errShutdown = api.Codef(http.StatusServiceUnavailable, "unavailable", "Millrace is shutting down")
)

// Runner runs each query in a child process. It is safe for concurrent use.
//
//  1. This process compiles no expression and decodes no record of a query. It only passes on the child's requests.
//  2. An answer is complete, in a file, before its first byte is sent.
//  3. No child and no file outlives its request, or Close.
type Runner struct {
	Limits Limits

	dir         string
	logger      *slog.Logger
	slots       *slots.Pool
	unsentBytes atomic.Int64

	closed   context.Context
	cancel   context.CancelFunc
	requests sync.RWMutex // each holds it for reading, so that Close can wait for them
}

// NewRunner returns a runner of that many queries at once, with temporary files in dir. It removes those of a killed predecessor.
func NewRunner(atOnce int, limits Limits, dir string, logger *slog.Logger) *Runner {
	child.RemoveAbandoned(dir)
	r := &Runner{Limits: limits, dir: dir, logger: logger, slots: slots.NewPool(atOnce)}
	r.closed, r.cancel = context.WithCancel(context.Background())
	return r
}

// Close ends all queries and downloads, and refuses new ones. r may be nil.
func (r *Runner) Close() {
	if r != nil {
		r.cancel()
		r.requests.Lock()
		defer r.requests.Unlock()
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
	dir, notes, err := r.run(ctx, q)
	if dir != nil {
		defer dir.Remove()
	}
	if err != nil {
		return err
	}
	return r.send(ctx, w, q, dir.Path, notes)
}

// run waits for a slot and runs a query's child. The caller must remove dir unless it is nil, also after an error.
func (r *Runner) run(ctx context.Context, q *query) (dir *child.Dir, notes []string, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, r.Limits.Timeout, errTimeout)
	defer cancel()
	switch err := r.slots.Acquire(ctx, q.user); err {
	case nil:
		defer r.slots.Release()
	case slots.ErrFull:
		return nil, nil, busy("%d queries are waiting already; try again, send fewer at once, or raise --query-slots", slots.MaxWaiting)
	case errTimeout:
		return nil, nil, busy("other queries have kept this one waiting for %v; try again, or raise --query-slots", r.Limits.Timeout)
	default:
		return nil, nil, err
	}
	if dir, err = child.NewDir(r.dir); err != nil {
		return nil, nil, r.problem(err)
	}
	q.job.Dir = dir.Path
	q.job.Limits = r.Limits
	q.job.SortBytes = dir.Room(r.Limits.Limits)
	var result outcome
	err = child.Run(ctx, dir, r.Limits.Limits, func(ctx context.Context, in io.Reader, out io.WriteCloser) error {
		return q.log.Serve(ctx, in, out, q.job, &result)
	})
	switch {
	case err != nil:
		return dir, nil, r.problem(r.Limits.explain(err))
	case result.Problem != nil:
		return dir, nil, result.Problem
	}
	return dir, result.Notes, nil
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
