package engine

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// owningSource is a source that has its Ownership at hand.
type owningSource struct {
	connectors.Source
	connectors.Ownership
	closed atomic.Bool
}

func (s *owningSource) Close() error {
	s.closed.Store(true)
	return s.Source.Close()
}

// startOwning starts a worker, and returns a function that yields its latest source.
func (s *site) startOwning(file string, o Options) (*worker, func() *owningSource) {
	var latest atomic.Pointer[owningSource]
	s.tune = func(o *Options) {
		plan := o.Graph.Nodes[0].Source
		create := plan.New
		plan.New = func(env connectors.Env, want []string) (connectors.Source, error) {
			src, err := create(env, want)
			ownership, _ := connectors.Service[connectors.Ownership](env)
			latest.Store(&owningSource{Source: src, Ownership: ownership})
			return latest.Load(), err
		}
	}
	return s.start(file, o), latest.Load
}

func (s *site) uidOf(src *owningSource) connectors.UID {
	s.t.Helper()
	uid, err := src.UID(s.t.Context())
	s.must(err)
	return uid
}

func TestUIDOutlastsRunsAndRenames(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		file := strings.Replace(totalsFile, "10ms", "1m", 1) // a question must end the epoch
		w, src := s.startOwning(file, Options{})
		first, epoch := s.uidOf(src()), w.Stats().Epoch
		if s.must(src().Confirm(t.Context())); w.Stats().Epoch <= epoch || first == (connectors.UID{}) {
			t.Fatalf("UID %s; Confirm has returned at epoch %d, as before", first, epoch)
		}
		s.must(w.stop())
		for _, version := range []struct {
			source string
			same   bool
		}{{"n: {was: s, ", true}, {"n: {", true}, {"other: {", false}} {
			name, _, _ := strings.Cut(version.source, ":")
			w, src = s.startOwning(strings.NewReplacer("{s: {", "{"+version.source, "from: s,", "from: "+name+",").Replace(file), Options{})
			if uid := s.uidOf(src()); (uid == first) != version.same {
				t.Errorf("as %s the source has UID %s, and it had %s", version.source, uid, first)
			}
			s.must(w.stop())
		}
	})
}

// A worker that wakes must not evict its successor from a remote system.
func TestReplacedWorkerCannotConfirm(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		a, ofA := s.startOwning(totalsFile, Options{Worker: "a"})
		old := ofA()
		uid := s.uidOf(old)
		a.paused.Lock()
		thaw := sync.OnceFunc(a.paused.Unlock)
		defer thaw()
		s.expel("a")
		confirmed := make(chan error, 1)
		go func() { confirmed <- old.Confirm(t.Context()) }()
		b, ofB := s.startOwning(totalsFile, Options{Worker: "b"})
		if got := s.uidOf(ofB()); got != uid {
			t.Errorf("the successor has UID %s, want %s", got, uid)
		}
		thaw()
		if err := testwait.Receive(t, "the confirmation", confirmed); !errors.Is(err, connectors.ErrTransient) {
			t.Fatalf("the replaced worker confirms with %v", err)
		}
		s.await(a, StatusStandby)
		if !old.closed.Load() || ofA() == old {
			t.Fatal("the replaced worker still has its source")
		}
		brief, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		if _, err := ofA().UID(brief); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("a standby gets its UID with %v", err)
		}
		s.must(b.stop())
		s.must(ofA().Confirm(t.Context()))
		s.addAndExpect(1, 1)
	})
}
