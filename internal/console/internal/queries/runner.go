package queries

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/console/internal/child"
	"github.com/millrace/millrace/internal/console/internal/slots"
	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/held"
	"github.com/millrace/millrace/internal/text/bytesize"
)

var (
	errTimeout  = errors.New("the query has timed out")
	errShutdown = api.Codef(http.StatusServiceUnavailable, "unavailable", "Millrace is shutting down")
)

// Runner runs queries in child processes. It is safe for concurrent use.
//
//  1. This process compiles no expression and decodes no value of a query. It passes on the child's requests, with the
//     rights of that query's visitor. It parses SQL only to learn the sources.
//  2. An answer is complete before its first byte is sent, so a slow reader holds no slot.
//  3. No child and no file outlives Close.
//  4. An answer has all that was committed when its request arrived, unless the request accepts an older one.
//  5. The brokers confirm for each request that its visitor can read what the answer was made of.
type Runner struct {
	Limits   Limits
	IndexDir string // see held.Store

	logger      *slog.Logger
	slots       *slots.Pool
	processes   processes
	light       light
	equals      equals
	unsentBytes atomic.Int64

	closed   context.Context
	cancel   context.CancelFunc
	requests sync.RWMutex // each holds it for reading, so that Close can wait for them
}

// NewRunner returns a runner of that many queries at once, with temporary files in dir. It removes those of a killed predecessor.
func NewRunner(atOnce int, limits Limits, dir string, logger *slog.Logger) *Runner {
	child.RemoveAbandoned(dir)
	r := &Runner{Limits: limits, logger: logger, slots: slots.NewPool(atOnce), processes: processes{dir: dir}}
	r.light = light{slot: slots.NewPool(1), processes: processes{dir: dir}}
	r.equals.lines = map[string]*line{}
	r.closed, r.cancel = context.WithCancel(context.Background())
	return r
}

// Close ends all queries and downloads, and refuses new ones. r may be nil.
func (r *Runner) Close() {
	if r != nil {
		r.cancel()
		r.requests.Lock()
		defer r.requests.Unlock()
		r.processes.close()
		r.light.processes.close()
	}
}

// untilClosed returns a context that also ends with Close.
func (r *Runner) untilClosed(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(r.closed, func() { cancel(errShutdown) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// answer runs a query. The caller must close the download, also once the runner is closing.
func (r *Runner) answer(ctx context.Context, q *query) (*Download, error) {
	r.requests.RLock()
	var advice ask.Advice
	q.access.Advice = &advice
	found, err := r.await(ctx, q)
	if err != nil {
		r.requests.RUnlock()
		return nil, r.problem(r.Limits.explain(err, advice))
	}
	unsent := r.unsentBytes.Add(found.size)
	d := found.open(func() {
		r.unsentBytes.Add(-found.size)
		r.requests.RUnlock()
	})
	if unsent > r.Limits.UnsentBytes {
		d.Close()
		return nil, busy("the limit of %s for answers that are being downloaded is reached; try again", bytesize.Format(r.Limits.UnsentBytes))
	}
	return d, nil
}

// await returns the result of an equal query if that will do, and otherwise its own.
func (r *Runner) await(ctx context.Context, q *query) (*result, error) {
	if r.closed.Err() != nil {
		return nil, errShutdown
	}
	ctx, cancel := r.untilClosed(ctx)
	defer cancel()
	ctx, cancel = context.WithTimeoutCause(ctx, r.Limits.Timeout, errTimeout)
	defer cancel()
	l := r.equals.join(q.key())
	defer r.equals.leave(l)
	if !l.turn.Acquire(ctx) {
		return nil, context.Cause(ctx)
	}
	defer l.turn.Release()
	if last := r.equals.last(l); last != nil && q.accepts(ctx, last) {
		return last, nil
	}
	own, err := r.execute(ctx, q)
	if err == nil {
		r.equals.keep(l, own)
	}
	return own, err
}

// accepts reports whether the result of an equal query is new enough, and whether the visitor can read its topics now.
func (q *query) accepts(ctx context.Context, other *result) bool {
	barred := func(topic string) bool { return q.access.Topics != nil && !slices.Contains(q.access.Topics, topic) }
	return q.arrived.Sub(other.began) < q.maxAge && !slices.ContainsFunc(other.topics, barred) && held.CanRead(ctx, q.access.Cluster, other.topics...)
}

// execute runs a query. It waits for a slot, unless the query is light.
func (r *Runner) execute(ctx context.Context, q *query) (*result, error) {
	if q.light != nil {
		if found, err := r.light.run(ctx, q); err != errHeavy {
			return found, err
		}
	}
	acquire := r.slots.Acquire
	if q.job.Statement != nil { // a session has one at a time
		acquire = r.slots.Wait
	}
	switch err := acquire(ctx, q.user); err {
	case nil:
	case slots.ErrFull:
		return nil, busy("%d queries are waiting already; try again, send fewer at once, or raise --query-slots", slots.MaxWaiting)
	case errTimeout:
		return nil, busy("other queries have kept this one waiting for %v; try again, or raise --query-slots", r.Limits.Timeout)
	default:
		return nil, err
	}
	defer r.slots.Release()
	j := q.job
	found, err := r.processes.run(ctx, j, q.access)
	if err == child.ErrMemory { // held rows may have taken what it lacked
		j.HoldsNothing = true
		return r.processes.run(ctx, j, q.access)
	}
	return found, err
}

// problem returns the response to a query without an answer. What a child has printed is not for the visitor.
func (r *Runner) problem(err error) error {
	failure, ended := errors.AsType[*child.Failure](err)
	switch {
	case errors.As(err, new(*api.Problem)), errors.As(err, new(*ask.Error)), errors.Is(err, context.Canceled):
		return err
	case ended:
		r.logger.Warn("a query's process ended without an answer", "error", err, "output", failure.Output)
		return api.Errorf(http.StatusInternalServerError, "the query's process ended without an answer (%s); the server's standard error has its output", failure.State)
	}
	return api.Errorf(http.StatusInternalServerError, "the server cannot run a query: %v", err)
}
