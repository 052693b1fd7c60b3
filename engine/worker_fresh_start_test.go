package engine

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
)

// askedRemote is a remote that takes any of its rows for the results of an earlier run.
type askedRemote struct {
	*remote
	fault atomic.Pointer[error] // of each search
}

func inAskedSite(t *testing.T, test func(*testing.T, *site, *askedRemote)) {
	inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
		asked := &askedRemote{remote: r}
		s.tune = func(o *Options) {
			for _, n := range o.Graph.Nodes {
				if n.Verb == "remote" {
					n.Sink.Outbox.EarlierResults = asked.earlierResults
				}
			}
		}
		test(t, s, asked)
	})
}

func (r *askedRemote) earlierResults(context.Context, connectors.Env) (*connectors.EarlierResults, error) {
	if err := r.fault.Load(); err != nil {
		return nil, *err
	}
	if len(r.got()) > 0 {
		return &connectors.EarlierResults{Target: "table t", Remedy: "delete its rows"}, nil
	}
	return nil, nil
}

func (r *askedRemote) setRows(rows ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rows = rows
}

var dropsSink = Options{State: &StatePolicy{Drop: []string{"o"}}}

// A sink that could only write started with a warning, and doubled its rows.
func TestAFreshStartRefusesATargetThatCannotBeAsked(t *testing.T) {
	inAskedSite(t, func(t *testing.T, s *site, r *askedRemote) {
		r.fault.Store(new(errors.New("permission denied")))
		s.add(1)
		s.expectFailure(s.start(remoteFile(""), Options{}), "sink o: this run starts from scratch", "permission denied", "run once with --drop-state o")
		w := s.start(remoteFile(""), dropsSink)
		s.expectRows(r.remote, 1)
		s.must(w.stop())
		s.start(remoteFile(""), Options{})
		s.add(2)
		s.expectRows(r.remote, 1, 2)
	})
}

// A fresh start during an outage doubled the rows once the target was back.
func TestAFreshStartInAnOutageAsksBeforeItDelivers(t *testing.T) {
	const found = "sink o: table t has the results of an earlier run"
	for name, c := range map[string]struct {
		later  *error
		words  []string
		remedy Options
		left   []string
		want   []int
	}{
		"rows are deleted": {words: []string{found, "delete its rows, or write elsewhere, or append all the same with --drop-state o"}, want: []int{1, 2, 3}},
		"rows are kept":    {words: []string{found}, remedy: dropsSink, left: []string{"9"}, want: []int{9, 1, 2, 3}},
		"access is denied": {later: new(errors.New("denied")), words: []string{"denied", "--drop-state o"}, remedy: dropsSink, want: []int{1, 2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			inAskedSite(t, func(t *testing.T, s *site, r *askedRemote) {
				r.setRows("9")
				r.fault.Store(&errDown)
				w := s.start(remoteFile(""), Options{})
				s.add(1, 2)
				s.awaitBacklog(w, 2)
				r.fault.Store(c.later)
				s.expectFailure(w, c.words...)
				s.expectFailure(s.start(remoteFile(""), Options{}), c.words...)
				s.expectRows(r.remote, 9)

				r.setRows(c.left...)
				w = s.start(remoteFile(""), c.remedy)
				s.expectRows(r.remote, c.want[:len(c.want)-1]...)
				s.must(w.stop())
				s.start(remoteFile(""), Options{})
				s.add(3)
				s.expectRows(r.remote, c.want...)
			})
		})
	}
}

// Rows that waited for a refused target could only be discarded, and not be sent to another one.
func TestRowsThatWaitForARefusedTargetGoToAnother(t *testing.T) {
	inAskedSite(t, func(t *testing.T, s *site, r *askedRemote) {
		r.setRows("9")
		r.fault.Store(&errDown)
		w := s.start(remoteFile(""), Options{})
		s.add(1, 2)
		s.awaitBacklog(w, 2)
		r.fault.Store(nil)
		s.expectFailure(w, "or write elsewhere")
		s.expectFailure(s.start(remoteFile("target: other"), Options{}), "has the results of an earlier run")
		r.setRows() // all targets of the mock have the same rows
		s.start(remoteFile("target: third"), Options{})
		s.expectRows(r.remote, 1, 2)
	})
}

// Neither another writer, another sink of the same target nor the next run takes the first delivery for earlier results.
func TestAFreshStartInAnOutageDeliversToAnEmptyTarget(t *testing.T) {
	inAskedSite(t, func(t *testing.T, s *site, r *askedRemote) {
		file := remoteFile("writers: 3") + "  slow: {from: s, remote: {every: 1m}}\n"
		r.fault.Store(&errDown)
		r.after.Store(new(func() error { return errDown })) // no completion is committed
		w := s.start(file, Options{})
		s.add(1, 2, 3)
		time.Sleep(30 * time.Second)
		s.expectRows(r.remote)
		r.fault.Store(nil)
		time.Sleep(15 * time.Second)
		if len(r.got()) == 0 {
			t.Fatal("no rows have followed the outage")
		}
		s.must(w.stop())

		r.after.Store(nil)
		w = s.start(file, Options{})
		time.Sleep(2 * time.Minute)
		s.must(w.stop())
		if got := strings.Join(slices.Sorted(slices.Values(r.got())), " "); got != "1 1 2 2 3 3" {
			t.Errorf("the target has %s, want each row once from each sink", got)
		}
	})
}
