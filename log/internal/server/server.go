// Package server serves connections that speak the Kafka protocol and passes their
// requests to a Handler. It implements listeners, TLS, SASL, connection limits, memory
// budgets, pipelining and throttling. It knows nothing of topics or cluster metadata.
//
// # Locks
//
// No lock is held during network I/O or a call of the Handler. Each guards one type:
//
//   - Memory.mu: one budget, its waiters and its transfers
//   - slots.mu: the open connections, by address, subnet and user
//   - gate.mu: the number of connections, or of in-process requests, that Drain waits for
//   - loginLimiter.mu: failed logins by subnet
//   - LogLimiter.mu, floodLog.mu: counts of suppressed log lines
//   - listenerTable.mu: the map of listeners' counters, which are atomic
//
// Only one pair nests: floodLog.mu, then slots.mu. A connection has no lock; its three
// goroutines share channels and atomics (see conn).
package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/quota"
	"github.com/millrace/millrace/log/internal/sasl"
)

// ErrClosed is returned for requests to a server that is shutting down.
var ErrClosed = errors.New("the node is closing")

// Options configures a Server. Handler and Logger are required.
type Options struct {
	Handler Handler
	Logger  *slog.Logger
	Limits  Limits
	// SASL verifies credentials and Users returns the current users. Listeners with
	// SASL need both.
	SASL  *sasl.Server
	Users func() Users
	// Quotas returns the current quotas, or nil if none are set; Limiter tracks usage
	// against them. A server without quotas leaves both nil.
	Quotas  func() *quota.Table
	Limiter *quota.Limiter
	// Strict overwrites released buffers, to expose use after release in tests.
	Strict bool
}

// Server serves any number of listeners and in-process callers. It is safe for
// concurrent use.
type Server struct {
	// DecodeMemory is the budget for decoded requests and their responses, ResponseMemory
	// that for fetched records. Handlers may reserve from both: see Request.Hold.
	// Budgets are waited for in the order request, decode, response, never backwards.
	DecodeMemory, ResponseMemory *Memory

	opts               Options
	requestMemory      *Memory // frames larger than ChunkBytes
	smallRequestMemory *Memory // smaller frames, which never wait for large ones
	authMemory         *Memory // frames of unauthenticated clients
	authDecodeMemory   *Memory // their decoded requests
	connections        gate
	requests           gate // in-process requests
	slots              slots
	loginLimiter       loginLimiter
	listeners          listenerTable
	floodLog           floodLog

	closeLog, loginLog, failedLoginLog LogLimiter

	// open ends when the server stops reading requests, flushing when it stops
	// writing responses.
	open, flushing         context.Context
	stopOpen, stopFlushing context.CancelFunc
}

// New returns a Server without listeners.
func New(o Options) *Server {
	o.Limits.SetDefaults()
	if o.Quotas == nil {
		o.Quotas, o.Limiter = func() *quota.Table { return nil }, new(quota.Limiter)
	}
	s := &Server{
		opts:               o,
		listeners:          listenerTable{byName: map[string]*listenerStats{}},
		requestMemory:      newMemory(o.Limits.largeRequestBytes(), o.Limits.FrameTimeout),
		smallRequestMemory: newMemory(o.Limits.smallRequestBytes(), gracePeriod),
		authMemory:         newMemory(o.Limits.AuthBytes, gracePeriod),
		authDecodeMemory:   newMemory(o.Limits.AuthBytes, gracePeriod),
		DecodeMemory:       newMemory(o.Limits.DecodeBytes, o.Limits.FrameTimeout),
		ResponseMemory:     newMemory(o.Limits.ResponseBytes, o.Limits.FrameTimeout),
	}
	s.slots.limits = &s.opts.Limits
	s.open, s.stopOpen = context.WithCancel(context.Background())
	s.flushing, s.stopFlushing = context.WithCancel(context.Background())
	return s
}

// Do handles an in-process request and waits for the response, which is nil if the
// request asked for none. A throttled caller also waits out its throttle time here.
func (s *Server) Do(ctx context.Context, caller *Caller, req kmsg.Request) (kmsg.Response, error) {
	api, known := s.opts.Handler.API(req.Key())
	switch {
	case !known:
		return nil, fmt.Errorf("API key %d is not served", req.Key())
	case !api.serves(req.GetVersion()):
		return nil, fmt.Errorf("%s version %d is not served", kmsg.NameForKey(req.Key()), req.GetVersion())
	case !s.requests.enter():
		return nil, ErrClosed
	}
	defer s.requests.leave()
	r := &Request{Caller: *caller, Body: req, InProcess: true, Received: time.Now()}
	defer r.Release()
	resp, err := s.do(ctx, r)
	if err != nil {
		if s.open.Err() != nil {
			return nil, ErrClosed
		}
		s.logClose(&r.Caller, err)
		return nil, fmt.Errorf("%s: %w", kmsg.NameForKey(req.Key()), err)
	}
	r.call.Observe(resp, 0)
	if r.Throttle > 0 {
		sleep(r.Throttle, ctx.Done(), s.open.Done())
		if t, ok := resp.(kmsg.SetThrottleResponse); ok {
			t.SetThrottle(1) // the caller learns of the throttle, but must not wait it out again
		}
	}
	return resp, nil
}

// do runs both halves of a call. Drain cancels each as it does on a connection.
func (s *Server) do(ctx context.Context, r *Request) (kmsg.Response, error) {
	handling, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(s.open, cancel)
	err := r.handle(handling, s.opts.Handler)
	stop()
	cancel()
	if err != nil {
		return nil, err
	}
	if r.call.Pending() {
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(s.flushing, cancel)()
	}
	return r.response(ctx)
}

// Closing returns a channel that is closed when Drain begins.
func (s *Server) Closing() <-chan struct{} { return s.open.Done() }

// Drain stops reading requests and answers those already read, ending their long polls
// early. If ctx ends first, it aborts the remaining connections. No handler is running when
// it returns. It may be called again.
func (s *Server) Drain(ctx context.Context) {
	s.stopOpen()
	defer context.AfterFunc(ctx, s.stopFlushing)()
	s.connections.closeAndWait()
	s.requests.closeAndWait()
	s.stopFlushing()
}
