package server

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/millrace/millrace/log/internal/wire"
)

// maxLinesPerSecond is the rate of a LogLimiter.
const maxLinesPerSecond = 10

// LogLimiter rate-limits log lines that clients can trigger. The zero value is ready for
// concurrent use.
type LogLimiter struct {
	mu         sync.Mutex
	window     time.Time // start of the second that is counted
	count      int
	suppressed int
}

// Allow reports whether to log a line, and how many were suppressed since the last.
func (q *LogLimiter) Allow(now time.Time) (suppressed int, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if now.Sub(q.window) >= time.Second {
		q.window, q.count = now, 0
	}
	if q.count++; q.count > maxLinesPerSecond {
		q.suppressed++
		return 0, false
	}
	suppressed, q.suppressed = q.suppressed, 0
	return suppressed, true
}

// logClose logs why a connection is closed, rate-limited against floods of bad requests.
func (s *Server) logClose(caller *Caller, err error) {
	if errors.Is(err, context.Canceled) || errors.Is(err, ErrClosed) {
		return
	}
	suppressed, ok := s.closeLog.Allow(time.Now())
	if !ok {
		return
	}
	args := []any{"error", err, "principal", caller.Principal, "client_id", wire.Shorten(caller.ClientID), "client", caller.Host, "listener", caller.Listener}
	if suppressed > 0 {
		args = append(args, "suppressed", suppressed)
	}
	if p, ok := errors.AsType[*panicError](err); ok {
		s.opts.Logger.Error("a request handler failed; the connection is closed", append(args, "stack", string(p.stack))...)
		return
	}
	s.opts.Logger.Warn("connection closed", args...)
}

// logLogin logs a login, which failed if cause is not nil. Successes and failures have
// separate rate limits, so that a flood of one does not hide the other.
func (s *Server) logLogin(caller *Caller, cause error, args ...any) {
	lines := &s.loginLog
	level := slog.LevelInfo
	what := "client authenticated"
	if cause != nil {
		lines = &s.failedLoginLog
		level = slog.LevelWarn
		what = "authentication failed"
		args = append(args, "error", cause)
	}
	suppressed, ok := lines.Allow(time.Now())
	if !ok {
		return
	}
	args = append(args, "principal", caller.Principal, "client", caller.Host, "client_id", wire.Shorten(caller.ClientID), "listener", caller.Listener)
	if suppressed > 0 {
		args = append(args, "suppressed", suppressed)
	}
	s.opts.Logger.Log(context.Background(), level, what, args...)
}

// floodLog aggregates evictions and rejections of unauthenticated connections.
type floodLog struct {
	mu                sync.Mutex
	logged            time.Time
	evicted, rejected int // since the last log line
}

// floodLogInterval spaces out warnings that every new connection could trigger.
const floodLogInterval = 10 * time.Second

// logFlood counts an eviction or rejection. At most once per floodLogInterval it logs the
// totals and the subnet with the most unauthenticated connections.
func (s *Server) logFlood(listener *Listener, rejected bool) {
	n := &s.floodLog
	n.mu.Lock()
	defer n.mu.Unlock()
	if rejected {
		n.rejected++
	} else {
		n.evicted++
	}
	if now := time.Now(); now.Sub(n.logged) >= floodLogInterval {
		n.logged = now
		from, count := s.slots.busiestSubnet()
		s.opts.Logger.Warn("too many unauthenticated connections: evicting or rejecting some",
			"listener", listener.Name, "limit", s.opts.Limits.Unauthenticated, "evicted", n.evicted, "rejected", n.rejected,
			"most_from", from, "count", count)
		n.evicted, n.rejected = 0, 0
	}
}
