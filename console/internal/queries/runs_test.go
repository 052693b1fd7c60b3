package queries

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

func newRun(key, user string) *run {
	return &run{key: key, user: user, cancel: func() {}, began: time.Now(), done: make(chan struct{})}
}

func TestAnswersAreKeptBrieflyAndWithinTheirMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := runs{newest: map[string]*run{}}
		for _, key := range []string{"a", "b", "c"} {
			r := s.join(newRun(key, "anna"), nil)
			r.size = maxKeptBytes * 2 / 5
			s.finish(r)
			s.leave(r)
		}
		s.mu.Lock()
		if len(s.newest) != 2 {
			t.Errorf("%d answers are kept, want 2", len(s.newest))
		}
		s.mu.Unlock()
		time.Sleep(maxAge)
		synctest.Wait()
		if len(s.newest) != 0 || s.keptBytes != 0 {
			t.Errorf("%d answers and %d bytes are left", len(s.newest), s.keptBytes)
		}
	})
}

func TestRunOutlivesTheRequestThatStartedIt(t *testing.T) {
	s := runs{newest: map[string]*run{}}
	r, canceled := newRun("a", "anna"), false
	r.cancel = func() {
		canceled = true
		s.finish(r)
	}
	s.join(r, nil)
	s.join(newRun("a", "ben"), nil)
	s.leave(r)
	if canceled {
		t.Fatal("the run has ended while a request waits for it")
	}
	s.leave(r)
	if !canceled || len(s.newest) != 0 {
		t.Error("the run outlives its last request")
	}
}

func TestNobodyWaitsBehindAnotherUsersQueries(t *testing.T) {
	s := runs{newest: map[string]*run{}}
	queued := newRun("a", "script")
	queued.behind = true
	s.join(queued, nil)
	if own := newRun("a", "anna"); s.join(own, nil) != own || s.join(newRun("a", "ben"), nil) != own {
		t.Error("a query has not taken its own user's turn")
	}
}

func TestAcceptedAge(t *testing.T) {
	for header, want := range map[string]time.Duration{
		"": 0, "no-cache": 0, "max-age=-1": 0, "max-age=x": 0, "no-transform, Max-Age=2": 2 * time.Second, "max-age=99999999999999999999": maxAge,
	} {
		if got := acceptedAge(http.Header{"Cache-Control": {header}}); got != want {
			t.Errorf("%q accepts %v, want %v", header, got, want)
		}
	}
}
