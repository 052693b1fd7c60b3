package server

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/log/internal/wire"
)

// worker decodes and handles a connection's requests in order.
type worker struct {
	*conn
	login         *login // nil if the listener has no SASL
	authenticated bool   // the reader no longer waits for login progress
	quota         quotaCache
	replied       int64 // replies passed to the writer
}

// work handles frames until one fails or ends the connection, and discards the rest.
func (w *worker) work() {
	defer close(w.replies)
	over := false
	for f := range w.requests {
		if over || w.replying.Err() != nil {
			f.release(w.srv.opts.Strict)
			continue
		}
		r, err := w.handle(f)
		w.flow.countHandled(f)
		switch {
		case err == nil:
			r.progress = w.loginProgress()
			w.replies <- r
			w.replied++
			over = r.last
		case w.srv.open.Err() != nil:
			over = true // draining: earlier responses are still written
		default:
			w.fail(err)
		}
	}
}

// loginProgress returns the state for reader.awaitLogin, or nil after the first login.
func (w *worker) loginProgress() *loginProgress {
	if w.authenticated {
		return nil
	}
	w.authenticated = w.login.state == loginDone
	return &loginProgress{authenticated: w.authenticated, raw: w.login.raw && w.login.state == loginExchanging}
}

// requestContext returns the handler's context, bounded by authDeadline before login.
func (w *worker) requestContext() (context.Context, context.CancelFunc) {
	if !w.authenticated {
		return context.WithDeadlineCause(w.handling, w.authDeadline, errAuthTimeout)
	}
	return w.handling, func() {}
}

// handle decodes and handles one request, and releases the frame.
func (w *worker) handle(f *frame) (*reply, error) {
	defer f.release(w.srv.opts.Strict)
	ctx, cancel := w.requestContext()
	defer cancel()
	if f.raw {
		return w.rawToken(ctx, f.rest)
	}
	if w.login != nil {
		if err := w.login.check(f.Key, f.received); err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name(), err)
		}
	}
	r := &reply{
		Request:     Request{Caller: *w.caller.Load(), ZeroCopy: w.socket != nil, Connection: w.replying, Connected: w.accepted, Received: f.received, Size: 4 + f.Size, login: w.login},
		correlation: f.Correlation,
	}
	if f.Key == wire.KeyApiVersions && f.Version > f.api.MaxVersion {
		return r, r.handle(ctx, w.srv.opts.Handler) // without a Body
	}
	if err := w.decodeAndHandle(ctx, f, &r.Request); err != nil {
		r.Release()
		return nil, fmt.Errorf("%s version %d: %w", f.Name(), f.Version, err)
	}
	if !w.authenticated { // hold little memory in case the client reads slowly
		r.Body = nil
		r.reserved[0].Shrink(defaultElementBytes)
	}
	if f.Key == wire.KeySaslAuthenticate && w.login != nil && w.login.state == loginDone {
		w.loggedIn(r.Caller.ClientID)
	}
	w.flow.throttled.add(r.Throttle)
	w.flow.hasQuota.Store(r.Throttle > 0 || w.quota.hasQuota(w.srv.opts.Quotas(), &r.Caller))
	return r, nil
}

// decodeAndHandle reserves memory for the decoded request and its response first.
func (w *worker) decodeAndHandle(ctx context.Context, f *frame, r *Request) error {
	walked, err := f.Walk(f.rest)
	if err != nil {
		return err
	}
	r.Caller.ClientID = walked.ClientID
	l, err := w.reserve(ctx, f.api.Cost(walked.Weight))
	if err != nil {
		return fmt.Errorf("reserve memory to decode and answer: %w", err)
	}
	r.Hold(l)
	if r.Body, err = walked.Decode(); err != nil {
		return err
	}
	if !f.api.KeepsFrame {
		f.release(w.srv.opts.Strict) // the handler may wait for minutes
	}
	return r.handle(ctx, w.srv.opts.Handler)
}

// reserve reserves decode memory, from a separate budget before login. If the budget is
// exhausted, a small request waits only for the connection's own earlier responses.
func (w *worker) reserve(ctx context.Context, size int64) (Reservation, error) {
	if !w.authenticated {
		if size <= unreservedAuthBytes {
			return Reservation{}, nil
		}
		return w.srv.authDecodeMemory.reserve(ctx, size)
	}
	if size <= privateBytes {
		r, ok := w.srv.DecodeMemory.TryReserve(size, 0)
		if !ok {
			w.answered.wait(func(n int64) bool { return n == w.replied }, w.replying.Done(), nil)
		}
		return r, nil
	}
	// Not ctx: a Produce with acks=0 must be handled even after a disconnect.
	return w.srv.DecodeMemory.reserve(w.replying, size)
}
