package httpsource

import (
	"net/http/httptest"
	"testing"
)

// Strangers who began signed requests and never finished them took all slots, and real senders got 503.
func TestANewRequestEvictsOnlyAnUnknownSender(t *testing.T) {
	s := &slots{free: 2}
	known, stranger := s.take(httptest.NewRecorder()), s.take(httptest.NewRecorder())
	known.keep()
	next := s.take(httptest.NewRecorder())
	if next == nil || !next.keep() || !known.keep() || stranger.keep() {
		t.Fatal("the stranger has not given way")
	}
	stranger.release()
	if s.take(httptest.NewRecorder()) != nil {
		t.Error("there are three slots")
	}
	known.release()
	if s.free != 1 {
		t.Errorf("%d slots are free", s.free)
	}
}
