package server

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/log/internal/wire"
)

// worker decodes the requests of a connection and handles them, one after the other.
type worker struct {
	*conn
	login         *login // nil if the listener has no SASL
	authenticated bool   // the reader knows that the client is inside, or need not know
	quota         quotaCache
	replied       int64 // replies that the writer was given
}

// work handles what was read. After a request that has no answer it handles no other.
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
			over = true // the node closes: what was answered before still leaves
		default:
			w.fail(err)
		}
	}
}

// loginProgress is what the reader of a client that was not inside has to know of a
// request that was handled; nil once it knows that the client is inside.
func (w *worker) loginProgress() *loginProgress {
	if w.authenticated {
		return nil
	}
	w.authenticated = w.login.state == loginDone
	return &loginProgress{authenticated: w.authenticated, raw: w.login.raw && w.login.state == loginExchanging}
}

// requestContext is how long a request of now is worth handling: while somebody wants its
// answer, and of a client that is not inside while it has time to come in.
func (w *worker) requestContext() (context.Context, context.CancelFunc) {
	if !w.authenticated {
		return context.WithDeadlineCause(w.handling, w.authDeadline, errAuthTimeout)
	}
	return w.handling, func() {}
}

// handle decodes and handles one request and ends the frame's life.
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
		Request:     Request{Caller: *w.caller.Load(), Received: f.received, Size: 4 + f.Size, login: w.login},
		correlation: f.Correlation,
	}
	if f.Key == wire.KeyApiVersions && f.Version > f.api.MaxVersion {
		return r, r.handle(ctx, w.srv.opts.Handler) // without a Body
	}
	if err := w.decodeAndHandle(ctx, f, &r.Request); err != nil {
		r.Release()
		return nil, fmt.Errorf("%s version %d: %w", f.Name(), f.Version, err)
	}
	if !w.authenticated { // what takes its answer slowly holds little meanwhile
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

// decodeAndHandle reserves memory for what the frame decodes to and for its answer,
// decodes it and handles it.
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

// reserve reserves memory for a request and its answer, of a client that is not
// authenticated as for its frame. What is small and finds none waits only for the
// connection's own earlier answers.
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
	// A peer that is gone may have sent a Produce without acknowledgement before.
	return w.srv.DecodeMemory.reserve(w.replying, size)
}
