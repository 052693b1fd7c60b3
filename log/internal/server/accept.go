package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"syscall"
	"time"

	"github.com/millrace/millrace/internal/storage/errno"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/quota"
)

// Reasons to reject a connection.
var (
	errTooManyConnections     = errors.New("too many connections")
	errTooManyFromAddress     = errors.New("too many connections from this address")
	errTooManyUnauthenticated = errors.New("too many unauthenticated connections")
	errConnectionRate         = errors.New("the address exceeds its connection_creation_rate quota")
)

// Serve accepts connections on l until l is closed. Drain closes l.
func (s *Server) Serve(l net.Listener, listener *Listener) error {
	defer context.AfterFunc(s.open, func() { _ = l.Close() })()
	w := acceptBackoff{logger: s.opts.Logger.With("listener", listener.Name)}
	for {
		nc, err := l.Accept()
		switch {
		case err == nil:
			w.accepted()
			s.admit(nc, listener)
		case s.open.Err() != nil || errors.Is(err, net.ErrClosed):
			return nil
		case isTemporary(err):
			pause := wait.Backoff{First: 5 * time.Millisecond, Max: time.Second}.Delay(w.failures)
			w.failed(err)
			sleep(pause, s.open.Done(), nil)
		default:
			return err
		}
	}
}

// isTemporary reports whether a later accept may succeed: the process or the system has
// no descriptor or memory left, or the client's network failed before it was accepted.
func isTemporary(err error) bool {
	var t interface{ Temporary() bool }
	return errors.As(err, &t) && t.Temporary() || errno.Is(err,
		syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.EPROTO, syscall.EPERM,
		syscall.ENETDOWN, syscall.ENETUNREACH, syscall.EHOSTDOWN, syscall.EHOSTUNREACH)
}

// acceptBackoff paces and logs a listener's retries after temporary errors.
type acceptBackoff struct {
	logger   *slog.Logger
	failures int       // in a row
	since    time.Time // of the first failure in a row; zero if there is none
	logged   time.Time // the last warning
}

func (w *acceptBackoff) failed(err error) {
	w.failures++
	now := time.Now()
	if w.since.IsZero() {
		w.since = now
	}
	if now.Sub(w.logged) < floodLogInterval {
		return
	}
	w.logged = now
	if errno.Is(err, syscall.EMFILE) {
		w.logger.Warn("new connections wait: this process is at its limit of open files; raise it (ulimit -n, or LimitNOFILE of systemd) or close connections", "error", err)
	} else {
		w.logger.Warn("new connections wait: none can be accepted now", "error", err)
	}
}

func (w *acceptBackoff) accepted() {
	if w.since.IsZero() {
		return
	}
	if w.logged.After(w.since) || w.logged.Equal(w.since) {
		w.logger.Warn("connections are accepted again", "after", time.Since(w.since).Round(time.Millisecond))
	}
	w.failures, w.since = 0, time.Time{}
}

// admit serves a connection on a new goroutine, or closes it if no slot is free.
func (s *Server) admit(nc net.Conn, listener *Listener) {
	if !s.connections.enter() {
		_ = nc.Close() // shutting down
		return
	}
	c := s.newConn(nc, listener)
	evicted, err := s.slots.acquire(c.slot, time.Now())
	if err != nil {
		c.abort()
		s.reject(c, err)
		s.connections.leave()
		return
	}
	if evicted != nil {
		evicted.counts.evicted.Add(1)
		evicted.evict()
		s.logFlood(listener, false)
	}
	go func() {
		defer s.connections.leave()
		defer s.slots.release(c.slot)
		if wait := s.opts.Limiter.Admit(s.opts.Quotas(), quota.ConnectionCreationRate, c.caller.Load().QuotaClient(), 1); wait > 0 {
			s.rejectSlowly(c, wait)
			return
		}
		c.counts.accepted.Add(1)
		c.counts.open.Add(1)
		defer c.counts.open.Add(-1)
		c.serve()
	}()
}

// reject counts and logs a connection that got no slot.
func (s *Server) reject(c *conn, reason error) {
	switch reason {
	case errTooManyUnauthenticated:
		c.counts.tooManyUnauthenticated.Add(1)
		s.logFlood(c.listener, true)
		return
	case errTooManyFromAddress:
		c.counts.tooManyOfAddress.Add(1)
	default:
		c.counts.tooMany.Add(1)
	}
	s.logClose(c.caller.Load(), reason)
}

// rejectSlowly closes a connection after a delay, without reading it (KIP-612). Closing it
// immediately would only make a client in a reconnect loop return sooner.
func (s *Server) rejectSlowly(c *conn, wait time.Duration) {
	c.counts.overRate.Add(1)
	s.logClose(c.caller.Load(), errConnectionRate)
	sleep(wait, c.replying.Done(), s.open.Done())
	c.abort()
}
