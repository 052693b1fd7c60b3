package objectstore

import (
	"net/http"
	"testing"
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
	s := &silenceReporter{next: store, outage: store.Outage, limit: time.Millisecond}
	if _, err := s.RoundTrip(&http.Request{}); err != nil || store.first != errSilent {
		t.Fatalf("reported %v, returned %v", store.first, err)
	}
	if len(store.outages) != 1 || <-store.outages != nil {
		t.Error("the outage has not ended")
	}
}
