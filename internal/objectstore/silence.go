package objectstore

import (
	"errors"
	"net/http"
	"sync"
	"time"
)

// silenceLimit is how long a store may leave a request unanswered before that is shown as an outage.
const silenceLimit = 10 * time.Second

var errSilent = errors.New("the store does not answer")

// silenceReporter shows a frozen store as an outage, minutes before its requests have timed out.
type silenceReporter struct {
	next   http.RoundTripper
	outage func(error) // may be nil
	limit  time.Duration

	mu       sync.Mutex
	reported bool // guarded by mu
}

// RoundTrip implements http.RoundTripper.
func (s *silenceReporter) RoundTrip(r *http.Request) (*http.Response, error) {
	fired := make(chan struct{})
	timer := time.AfterFunc(s.limit+time.Duration(r.ContentLength/slowestRate)*time.Second, func() {
		defer close(fired)
		s.report(errSilent)
	})
	response, err := s.next.RoundTrip(r)
	if !timer.Stop() {
		<-fired
	}
	if err == nil {
		s.report(nil)
	}
	return response, err
}

// report begins an outage, or with nil ends the one that it has begun.
func (s *silenceReporter) report(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.outage != nil && (s.reported || err != nil) {
		s.reported = err != nil
		s.outage(err)
	}
}
