package objectstore

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

// frozen is a store that answers only once it has been reported.
type frozen struct {
	outages chan error
	first   error
}

func (f *frozen) Outage(err error) { f.outages <- err }

func (f *frozen) RoundTrip(*http.Request) (*http.Response, error) {
	f.first = <-f.outages
	return &http.Response{}, nil
}

// A frozen store showed nothing until a request had timed out twice.
func TestASilentStoreIsAnOutageUntilItAnswers(t *testing.T) {
	store := &frozen{outages: make(chan error, 1)}
	s := &silenceWatcher{next: store, outage: store.Outage, limit: time.Millisecond}
	if _, err := s.RoundTrip(&http.Request{}); err != nil || store.first != errSilent {
		t.Fatalf("reported %v, returned %v", store.first, err)
	}
	if len(store.outages) != 1 || <-store.outages != nil {
		t.Error("the outage has not ended")
	}
}

// trickle is a store that takes a byte of the request, and gives one of its answer, after each pause.
type trickle struct{ taking, giving time.Duration }

func (s trickle) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(slowReader{r.Context(), s.taking, r.Body})
	return &http.Response{Body: io.NopCloser(slowReader{r.Context(), s.giving, strings.NewReader(string(body))})}, err
}

type slowReader struct {
	ctx   context.Context
	pause time.Duration
	io.Reader
}

func (r slowReader) Read(p []byte) (int, error) {
	select {
	case <-time.After(r.pause):
		return iotest.OneByteReader(r.Reader).Read(p)
	case <-r.ctx.Done():
		return 0, context.Cause(r.ctx)
	}
}

// Behind a slow link, every large request timed out and began again.
func TestARequestFailsOnlyWithoutProgress(t *testing.T) {
	const slow, stalled = silenceLimit / 2, 2 * requestTimeout
	for store, want := range map[trickle]error{{slow, slow}: nil, {stalled, slow}: errSilent, {slow, stalled}: errSilent} {
		synctest.Test(t, func(t *testing.T) {
			var outage error
			s := &silenceWatcher{next: store, outage: func(err error) { outage = cmp.Or(outage, err) }, limit: silenceLimit}
			r, _ := http.NewRequest(http.MethodPut, "/", strings.NewReader(strings.Repeat("x", 100)))
			response, err := s.RoundTrip(r)
			if err == nil {
				defer response.Body.Close()
				_, err = io.ReadAll(response.Body)
			}
			if err != want || (outage != nil) != (store.taking == stalled) {
				t.Errorf("%v: %v, with the outage %v", store, err, outage)
			}
		})
	}
}
