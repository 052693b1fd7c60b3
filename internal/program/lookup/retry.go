package lookup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/permanent"
	"github.com/millrace/millrace/internal/program/gocall"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// abandonAfter is how long an attempt may outlast its context before it is left behind.
	abandonAfter = time.Second
	// warnEvery limits a node's lines in the log.
	warnEvery = 10 * time.Second
)

// backoff paces a call's attempts.
var backoff = wait.Backoff{First: 50 * time.Millisecond, Max: 2 * time.Second}

// run makes attempts until one gives a verdict, or the time for retries is over. A call keeps its slot while it
// pauses, which relieves a failing service.
func (s *session) run(c *call, do Call) {
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	case <-s.ctx.Done():
	}
	next := time.Now()
	deadline := next.Add(s.retryFor)
	if s.health.down(s.concurrency) {
		deadline = next
	}
	for n := 0; ; n++ {
		if cause := s.awaitTurn(next, deadline); cause != nil {
			c.outage = true
			if n == 0 {
				c.err = cause
			} else if s.ctx.Err() == nil {
				s.health.gaveUp(c.err, s.concurrency)
			}
			return
		}
		c.answer, c.err = s.attempt(do)
		if c.err == nil || errors.Is(c.err, ErrNotFound) || permanent.Is(c.err) {
			s.health.answered()
			return
		}
		if isSetup(c.err) || s.ctx.Err() != nil {
			c.outage = true
			return
		}
		if s.health.failed(c.err) {
			s.logger.Warn("a call of the lookup failed", "error", c.err)
		}
		half := backoff.Delay(n) / 2
		next = time.Now().Add(half + rand.N(half))
	}
}

func isSetup(err error) bool {
	_, ok := errors.AsType[*connectors.SetupError](err)
	return ok
}

var errOutOfTime = errors.New("the time for retries is over")

// awaitTurn waits until next, and until the service may be called. It fails at once if that is after the deadline.
func (s *session) awaitTurn(next, deadline time.Time) error {
	if next.After(deadline) {
		return errOutOfTime
	}
	for s.ctx.Err() == nil {
		until, cause := s.health.paused()
		if cause != nil && until.After(deadline) {
			return cause
		}
		if until.After(next) {
			next = until
		}
		if time.Until(next) <= 0 {
			return nil
		}
		_ = wait.For(s.ctx, time.Until(next)) // the loop checks the context
	}
	return s.ctx.Err()
}

type outcome struct {
	answer Answer
	err    error
}

// attempt calls do on a goroutine of its own, so that a function which ignores its context cannot hold up the pipeline.
func (s *session) attempt(do Call) (Answer, error) {
	if n := s.stuck.Load(); n >= int64(s.concurrency) {
		return nil, fmt.Errorf("%d earlier calls have not returned, although their context has ended%s", n, s.whereStuck())
	}
	s.attempts.Add(1)
	ctx, cancel := context.WithTimeout(s.ctx, s.timeout)
	defer cancel()
	done := make(chan outcome, 1)
	go guarded(ctx, do, done)
	o, returned := receive(ctx, done)
	if !returned {
		if s.stuck.Add(1) == 1 {
			s.stuckIn.Store(gocall.ChildStack())
		}
		go func() {
			<-done
			s.stuck.Add(-1)
		}()
	}
	if ctx.Err() != nil && (!returned || o.err != nil) { // the function may have marked the context's error as permanent
		return nil, fmt.Errorf("no answer within %v; raise `timeout` if the service needs longer%s", s.timeout, s.whereStuck())
	}
	return o.answer, o.err
}

// whereStuck returns the end of an error's text, if a program's function has ignored the end of its context.
func (s *session) whereStuck() string {
	if stack, _ := s.stuckIn.Load().(string); stack != "" && s.stuck.Load() > 0 {
		return "; a call has not returned, and is in " + stack
	}
	return ""
}

func guarded(ctx context.Context, do Call, done chan<- outcome) {
	o := outcome{err: permanent.Mark(errors.New("the function ended its goroutine"))}
	defer func() {
		if r := recover(); r != nil {
			o.err = permanent.Mark(gocall.Recovered(r))
		}
		done <- o
	}()
	if o.answer, o.err = do(ctx); o.err != nil {
		_ = o.err.Error() // a nil pointer in an error panics here, not in the engine
	}
}

// receive waits for an outcome until abandonAfter has passed since the end of ctx.
func receive(ctx context.Context, done <-chan outcome) (o outcome, returned bool) {
	select {
	case o = <-done:
		return o, true
	case <-ctx.Done():
	}
	select {
	case o = <-done:
		return o, true
	case <-time.After(abandonAfter):
		return o, false
	}
}

// health is what the calls of a node have learned of the service.
//
// If every row of a batch spent retry_for on a service that is down, the batch would outlast its epoch. So once
// several calls in a row have given up, a call gets one attempt, and after its failure none is made for downPause.
type health struct {
	mu        sync.Mutex
	givenUp   int // calls since the last answer
	notBefore time.Time
	cause     error // of notBefore
	warned    time.Time
}

const downPause = time.Second

// down reports whether too many calls have given up for their rows to be the reason.
func (h *health) down(concurrency int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.givenUp >= downAfter(concurrency)
}

func downAfter(concurrency int) int { return min(concurrency+1, 8) }

func (h *health) answered() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.givenUp = 0
}

// failed notes a failed attempt, and reports whether to log it.
func (h *health) failed(cause error) (warn bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if busy, ok := errors.AsType[*Busy](cause); ok {
		h.pause(busy.Pause, cause)
	}
	if warn = time.Since(h.warned) >= warnEvery; warn {
		h.warned = time.Now()
	}
	return warn
}

func (h *health) gaveUp(cause error, concurrency int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.givenUp++; h.givenUp >= downAfter(concurrency) {
		h.pause(downPause, cause)
	}
}

func (h *health) pause(d time.Duration, cause error) {
	if until := time.Now().Add(d); until.After(h.notBefore) {
		h.notBefore, h.cause = until, cause
	}
}

// paused returns until when and why no call may be made. The cause is nil if one may.
func (h *health) paused() (until time.Time, cause error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Until(h.notBefore) <= 0 {
		return time.Time{}, nil
	}
	return h.notBefore, h.cause
}
