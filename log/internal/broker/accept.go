package broker

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/millrace/millrace/log/internal/quota"
)

// Why a connection is closed before it is served.
var (
	errTooManyConnections     = errors.New("too many connections")
	errTooManyFromAddress     = errors.New("too many connections of this address")
	errTooManyUnauthenticated = errors.New("too many connections that have not authenticated")
	errConnectionRate         = errors.New("the address makes more connections than its quota connection_creation_rate allows")
)

// Serve accepts connections on l until l is closed, which Drain does too.
func (b *Broker) Serve(l net.Listener, listener *Listener) error {
	defer context.AfterFunc(b.open, func() { _ = l.Close() })()
	if len(listener.Mechanisms) > 0 {
		users := b.watchUsers()
		defer users()
	}
	w := acceptBackoff{logger: b.opts.Logger.With("listener", listener.Name)}
	for {
		nc, err := l.Accept()
		switch {
		case err == nil:
			w.accepted()
			b.admit(nc, listener)
		case b.open.Err() != nil || errors.Is(err, net.ErrClosed):
			return nil
		case isTemporary(err):
			w.failed(err)
			sleep(w.pause, b.open.Done(), nil)
		default:
			return err
		}
	}
}

// isTemporary reports whether a later accept may succeed: the process or the system has
// no descriptor or memory left, or the client's network failed before it was accepted.
func isTemporary(err error) bool {
	var t interface{ Temporary() bool }
	return errors.As(err, &t) && t.Temporary() || slices.ContainsFunc([]error{
		syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.EPROTO, syscall.EPERM,
		syscall.ENETDOWN, syscall.ENETUNREACH, syscall.EHOSTDOWN, syscall.EHOSTUNREACH,
	}, func(e error) bool { return errors.Is(err, e) })
}

// acceptBackoff is the waiting of a listener that cannot accept connections for a while.
type acceptBackoff struct {
	logger *slog.Logger
	pause  time.Duration // before the next attempt
	since  time.Time     // of the first failure in a row; zero if there is none
	logged time.Time     // the last warning
}

func (w *acceptBackoff) failed(err error) {
	w.pause = min(max(2*w.pause, 5*time.Millisecond), time.Second)
	now := time.Now()
	if w.since.IsZero() {
		w.since = now
	}
	if now.Sub(w.logged) < floodLogInterval {
		return
	}
	w.logged = now
	if errors.Is(err, syscall.EMFILE) {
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
	w.pause, w.since = 0, time.Time{}
}

// admit serves a connection on a goroutine of its own, or closes it when there is no
// place for it.
func (b *Broker) admit(nc net.Conn, listener *Listener) {
	if !b.connections.enter(0) {
		_ = nc.Close() // the node closes
		return
	}
	c := b.newConn(nc, listener)
	evicted, err := b.slots.acquire(c.slot, time.Now())
	if err != nil {
		c.abort()
		b.reject(c, err)
		b.connections.leave()
		return
	}
	if evicted != nil {
		evicted.counts.evicted.Add(1)
		evicted.evict()
		b.logFlood(listener, false)
	}
	go func() {
		defer b.connections.leave()
		defer b.slots.release(c.slot)
		if wait := b.quotas.Admit(b.image().Quotas(), quota.ConnectionCreationRate, c.caller.Load().QuotaClient(), 1); wait > 0 {
			b.rejectSlowly(c, wait)
			return
		}
		c.counts.accepted.Add(1)
		c.counts.open.Add(1)
		defer c.counts.open.Add(-1)
		c.serve()
	}()
}

// reject counts a connection for which there was no place, and writes it down.
func (b *Broker) reject(c *conn, reason error) {
	switch reason {
	case errTooManyUnauthenticated:
		c.counts.tooManyUnauthenticated.Add(1)
		b.logFlood(c.listener, true)
		return
	case errTooManyFromAddress:
		c.counts.tooManyOfAddress.Add(1)
	default:
		c.counts.tooMany.Add(1)
	}
	b.logClose(c.caller.Load(), reason)
}

// rejectSlowly closes a connection after a while without reading it (KIP-612): a client
// that connects in a loop is slowed down, and a connection that was closed at once
// would only have it come back sooner.
func (b *Broker) rejectSlowly(c *conn, wait time.Duration) {
	c.counts.overRate.Add(1)
	b.logClose(c.caller.Load(), errConnectionRate)
	sleep(wait, c.replying.Done(), b.open.Done())
	c.abort()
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
func (b *Broker) logFlood(listener *Listener, rejected bool) {
	n := &b.floodLog
	n.mu.Lock()
	defer n.mu.Unlock()
	if rejected {
		n.rejected++
	} else {
		n.evicted++
	}
	if now := time.Now(); now.Sub(n.logged) >= floodLogInterval {
		n.logged = now
		from, count := b.slots.busiestSubnet()
		b.opts.Logger.Warn("too many connections that have not authenticated: some give way to newer ones, or are turned away",
			"listener", listener.Name, "bound", b.opts.Limits.Unauthenticated, "gave_way", n.evicted, "turned_away", n.rejected,
			"most_from", from, "of_those", count)
		n.evicted, n.rejected = 0, 0
	}
}
