package objectstore

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/storage/progress"
)

const (
	// A request without progress is shown as an outage after silenceLimit, and fails after requestTimeout.
	silenceLimit   = 10 * time.Second
	requestTimeout = time.Minute
	// An upload gets a second more for every unseenRate bytes, which a proxy may be passing on or the store syncing.
	unseenRate = 256 << 10
)

var errSilent = errors.New("the store does not answer")

// silenceWatcher ends the requests that make no progress, and shows a frozen store as an outage before that.
type silenceWatcher struct {
	next   http.RoundTripper
	outage func(error) // may be nil
	limit  time.Duration

	mu       sync.Mutex
	reported bool // guarded by mu
}

// RoundTrip implements http.RoundTripper.
func (s *silenceWatcher) RoundTrip(r *http.Request) (*http.Response, error) {
	unseen := time.Duration(r.ContentLength/unseenRate) * time.Second
	ctx, cancel := context.WithCancelCause(r.Context())
	ctx, stop := progress.Watch(ctx, requestTimeout+unseen, func() { cancel(errSilent) })
	end := func() {
		stop()
		cancel(nil)
	}
	sending, answered := progress.Watch(ctx, s.limit+unseen, func() { s.report(errSilent) })
	response, err := s.send(sending, r)
	answered()
	if err != nil {
		end()
		if context.Cause(ctx) == errSilent {
			err = errSilent
		}
		return nil, err
	}
	s.report(nil)
	body := response.Body
	response.Body = watchedBody{progress.Reader(ctx, body), func() error {
		defer end()
		return body.Close()
	}}
	return response, nil
}

// send reports the progress of a request's body to ctx.
func (s *silenceWatcher) send(ctx context.Context, r *http.Request) (*http.Response, error) {
	if r.ContentLength <= 0 {
		return s.next.RoundTrip(r.WithContext(ctx))
	}
	ctx, stop := watchSendQueue(ctx)
	defer stop()
	r = r.WithContext(ctx)
	r.Body = watchedBody{progress.Reader(ctx, r.Body), r.Body.Close}
	return s.next.RoundTrip(r)
}

type watchedBody struct {
	io.Reader
	close func() error
}

func (b watchedBody) Close() error { return b.close() }

// report begins an outage, or with nil ends the one that it has begun.
func (s *silenceWatcher) report(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.outage != nil && (s.reported || err != nil) {
		s.reported = err != nil
		s.outage(err)
	}
}
