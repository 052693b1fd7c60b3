package server

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/millrace/millrace/log/internal/wire"
)

// maxLinesPerSecond is the number of lines about clients in a second.
const maxLinesPerSecond = 10

// LogLimiter thins out log lines that clients can cause. The zero value is ready; it
// may be used concurrently.
type LogLimiter struct {
	mu         sync.Mutex
	window     time.Time // start of the second that is counted
	count      int
	suppressed int
}

// Allow tells whether a line may be written, and how many were not since the last.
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

// logClose logs why a connection is closed. A client that floods the node with bad
// requests does not flood the log.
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
	var p *panicError
	if errors.As(err, &p) {
		s.opts.Logger.Error("a request handler failed; the connection is closed", append(args, "stack", string(p.stack))...)
		return
	}
	s.opts.Logger.Warn("connection closed", args...)
}

// logLogin writes down who came in or, with a cause, was refused; of a flood only
// some, and no flood of the one hides the other.
func (s *Server) logLogin(caller *Caller, cause error, args ...any) {
	lines, level, what := &s.loginLog, slog.LevelInfo, "client authenticated"
	if cause != nil {
		lines, level, what = &s.failedLoginLog, slog.LevelWarn, "authentication failed"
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

// floodLog is what there is to say of strangers who crowd the node. The zero value is
// ready.
type floodLog struct {
	mu                sync.Mutex
	logged            time.Time
	evicted, rejected int // since then
}

// floodLogInterval is how long a condition that thousands of connections a second can bring
// about is not logged again.
const floodLogInterval = 10 * time.Second

// logFlood notes that a stranger gave way, or that a newcomer was turned away, and now
// and then writes down how many and who has most of them.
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
		s.opts.Logger.Warn("too many connections that have not authenticated: some give way to newer ones, or are turned away",
			"listener", listener.Name, "bound", s.opts.Limits.Unauthenticated, "gave_way", n.evicted, "turned_away", n.rejected,
			"most_from", from, "of_those", count)
		n.evicted, n.rejected = 0, 0
	}
}
