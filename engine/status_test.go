package engine

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/engine/internal/statuslog"
	"github.com/millrace/millrace/internal/kafka/client"
)

// awaitState returns the first overview with a status.
func (s *site) awaitState(status Status) Overview {
	s.t.Helper()
	return s.awaitOverview(Observe("p"), "the pipeline to be "+string(status), func(o Overview) bool { return o.Status == status })
}

// expectState checks the status that the log shows now.
func (s *site) expectState(status Status) Overview {
	s.t.Helper()
	o, err := Observe("p").Overview(s.t.Context(), s.cluster)
	if err != nil || o.Status != status {
		s.t.Fatalf("want %s: %+v, %v", status, o, err)
	}
	return o
}

func (s *site) addText(text string) {
	s.t.Helper()
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	s.must(errors.Join(p.Append("in", 0, 1, nil, []byte(text)), p.Flush(s.t.Context())))
}

// holdUp holds up a worker's requests, until thaw.
func (s *site) holdUp(w *worker) (thaw func()) {
	w.paused.Lock()
	thaw = sync.OnceFunc(w.paused.Unlock)
	s.t.Cleanup(thaw)
	return thaw
}

// A pipeline that had exited on a bad record showed as stopped, and its cause was nowhere.
func TestTheLastErrorOutlivesARestart(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		w := s.start(totalsFile, Options{File: "/etc/p.yaml"})
		s.addAndExpect(1, 1)
		s.addText(`{"v":"three"}`)
		cause := w.wait()
		failed := s.expectState(StatusFailed)
		if e := failed.LastError; e.Text != cause.Error() || e.Worker != "0" || e.At.IsZero() || e.Refused || failed.Since.IsZero() ||
			failed.File != "/etc/p.yaml" || failed.Dir == "" || failed.Version != w.shard.Version || failed.Stats.RowsIn != 1 || failed.Stats.RowsWritten != 1 {
			t.Errorf("after %v: %+v", cause, failed)
		}

		w = s.start(strings.Replace(totalsFile, "topic: in,", "topic: in, on_error: drop,", 1), Options{})
		s.addAndExpect(2, 3)
		if o := s.awaitState(StatusRunning); o.LastError != failed.LastError {
			t.Errorf("after a restart: %+v", o.LastError)
		}
		s.must(w.stop())
		if o := s.expectState(StatusStopped); o.LastError != failed.LastError || o.Stats.RowsOut != 1 || o.Stats.RowsWritten != 1 || o.Stats.Errors != 1 {
			t.Errorf("after a stop: %+v, %+v", o, o.Stats)
		}
	})
}

// A console showed a pipeline as failed since one time, and a moment later since another.
func TestAFailureHasOneTime(t *testing.T) {
	s := newSite(t)
	w := s.start(totalsFile, Options{})
	s.addAndExpect(1, 1)
	var early Overview
	look := sync.OnceFunc(func() { early, _ = Observe("p").Overview(t.Context(), s.cluster) })
	w.asked.Store(new(func(req kmsg.Request) {
		if req.Key() == kmsg.DescribeGroups.Int16() && w.Status() == StatusFailed { // before its last words
			look()
		}
	}))
	s.addText(`{"v":"three"}`)
	_ = w.wait()
	late := s.expectState(StatusFailed)
	if early.Status != StatusFailed || !late.Since.Equal(early.Since) || !late.LastError.At.Equal(early.Since) || late.LastError != early.LastError {
		t.Errorf("first %s since %v with %+v, then since %v with %+v", early.Status, early.Since, early.LastError, late.Since, late.LastError)
	}
}

// Each SIGHUP started a failed pipeline again, so one that had been down for long seemed to have just failed.
func TestARepeatedFailureKeepsItsTime(t *testing.T) {
	s := newSite(t)
	fail := func(file string) Overview {
		t.Helper()
		_ = s.start(file, Options{}).wait()
		return s.expectState(StatusFailed)
	}
	repeat := func(file string, first Overview) {
		t.Helper()
		for range 2 {
			if o := fail(file); !o.Since.Equal(first.Since) || !o.LastError.At.Equal(first.Since) {
				t.Errorf("first since %v with %+v, then since %v with %+v", first.Since, first.LastError, o.Since, o.LastError)
			}
		}
	}
	w := s.start(totalsFile, Options{})
	s.addAndExpect(1, 1)
	s.addText(`{"v":"three"}`)
	_ = w.wait()
	first := s.expectState(StatusFailed)
	repeat(totalsFile, first)

	changed := strings.Replace(totalsFile, "sum(v)", "max(v)", 1)
	other := fail(changed)
	if !other.Since.After(first.Since) {
		t.Errorf("another error is since %v: %+v", other.Since, other.LastError)
	}
	repeat(changed, other)

	w = s.start(strings.Replace(totalsFile, "topic: in,", "topic: in, on_error: drop,", 1), Options{})
	s.addAndExpect(2, 3)
	s.must(w.stop())
	if o := fail(changed); !o.Since.After(other.Since) {
		t.Errorf("after a good run, it has failed since %v", o.Since)
	}
}

func TestBoundedInputFinishes(t *testing.T) {
	t.Parallel()
	cluster := newCluster(t)
	p := openPipeline(t, newTestGraph("p", &memSource{step: 1, splits: [][]memRow{{{"a", 1, 1}}}}), cluster, t.TempDir())
	noError(t, errors.Join(p.Run(t.Context()), p.Close()))
	if o, err := Observe("p").Overview(t.Context(), cluster); err != nil || o.Status != StatusFinished || o.Stats.RowsIn != 1 {
		t.Errorf("%+v, %v", o, err)
	}
}

func TestARefusedVersionLeavesTheOldOneRunning(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		changed := strings.Replace(totalsFile, "sum(v)", "max(v)", 1)
		old := s.start(totalsFile, Options{})
		s.addAndExpect(1, 1)
		s.awaitState(StatusRunning)
		cause := s.start(changed, Options{}).wait()
		if o := s.expectState(StatusRunning); o.Version != old.shard.Version || !o.LastError.Refused || o.LastError.Text != cause.Error() {
			t.Errorf("%+v", o)
		}
		s.must(ReportFailure(t.Context(), s.cluster, "p", nil))
		if o := s.expectState(StatusRunning); o.LastError.Refused || o.LastError.Text == "" {
			t.Errorf("after the file was restored: %+v", o.LastError)
		}
		s.must(ReportFailure(t.Context(), s.cluster, "p", errors.New("line 3")))
		s.must(old.stop())
		s.expectState(StatusStopped)
		old = s.start(totalsFile, Options{})
		if o := s.awaitOverview(Observe("p"), "its report", func(o Overview) bool { return o.Status == StatusRunning && o.Workers[0].Status != "" }); o.LastError.Refused {
			t.Errorf("after a start: %+v", o.LastError)
		}
		s.must(old.stop())

		_ = s.start(changed, Options{}).wait()
		s.expectState(StatusFailed) // nothing runs on
	})
}

func TestAPipelineThatNeverStarted(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		for _, name := range []string{"p", "", "p.q"} {
			if err := Pause(t.Context(), s.cluster, name, PauseInfo{}); !errors.Is(err, ErrUnknownPipeline) {
				t.Errorf("pause %q: %v", name, err)
			}
		}
		s.must(ReportFailure(t.Context(), s.cluster, "p", errors.New(strings.Repeat("é", statuslog.MaxText))))
		if text := s.expectState(StatusFailed).LastError.Text; len(text) > statuslog.MaxText || !strings.HasSuffix(text, "é…") {
			t.Errorf("the error has %d bytes", len(text))
		}
		if names, err := ListPipelines(t.Context(), s.cluster); err != nil || !slices.Equal(names, []string{"p"}) {
			t.Errorf("%v, %v", names, err)
		}
	})
}

func TestAPipelineOfAnEarlierRelease(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.must(s.client.CreateTopics(t.Context(), client.TopicSpec{Name: "banana.splits"}))
		w := s.start(totalsFile, Options{unreported: true})
		s.addAndExpect(1, 1)
		if names, err := ListPipelines(t.Context(), s.cluster); err != nil || !slices.Equal(names, []string{"p"}) {
			t.Errorf("%v, %v", names, err)
		}
		s.must(Pause(t.Context(), s.cluster, "p", PauseInfo{}))
		if o := s.expectState(StatusRunning); o.Version != w.shard.Version || o.Pause == nil || o.Workers[0].Status != "" {
			t.Errorf("%+v", o)
		}
		s.must(errors.Join(Resume(t.Context(), s.cluster, "p"), w.stop()))
		s.expectState(StatusStopped)
	})
}

func TestAFrozenWorkerIsLost(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		a := s.start(totalsFile, Options{Worker: "a"})
		s.addAndExpect(1, 1)
		b := s.start(totalsFile, Options{Worker: "b"})
		s.awaitOverview(Observe("p"), "both reports", func(o Overview) bool {
			return len(o.Workers) == 2 && o.Workers[0].Status == StatusRunning && o.Workers[1].Status == StatusStandby
		})
		// The standby leaves after the freeze. If a were rejoining, it could hear of its removal, and join as a
		// new member once it wakes. The group takes that for a restart, and fences the successor instead.
		thaw := s.holdUp(a)
		s.must(b.stop()) // the last report is a standby's, and says nothing of the pipeline
		s.expel("a")
		if o := s.expectState(StatusLost); o.Since.IsZero() {
			t.Errorf("%+v", o)
		}

		// Another process takes its name. The first wakes up, finds that out, and ends with an error.
		s.start(totalsFile, Options{Worker: "a", File: "/second"})
		s.addAndExpect(2, 3)
		s.awaitOverview(Observe("p"), "the successor", func(o Overview) bool { return o.Status == StatusRunning && o.File == "/second" })
		thaw()
		if err := a.wait(); !replaced(err) {
			t.Fatal(err)
		}
		if o := s.expectState(StatusRunning); o.File != "/second" || o.LastError.Text != "" {
			t.Errorf("%+v", o)
		}
	})
}

func TestReportsDoNotPileUp(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		for i := range 4 {
			w := s.start(totalsFile, Options{Worker: fmt.Sprint("w", i)})
			s.addAndExpect(1, i+1)
			s.must(w.stop())
		}
		live := map[string]bool{}
		eachRecord(t, s.cluster, "p.pipeline-status", true, func(key, _ string, deleted bool) {
			if live[key] = true; deleted {
				delete(live, key)
			}
		})
		if delete(live, "outputs"); len(live) != 1 {
			t.Errorf("the topic has the keys %v", live)
		}
	})
}

func TestWithoutRightsOnTheStatusTopic(t *testing.T) {
	t.Parallel()
	admin, anna := guarded(t)
	const create = "millrace acl create --allow User:anna --operation "
	grant(t, admin, []string{
		create + "create,read,write --topic p.splits --topic p.changelog --topic out", create + "read --group p", create + "write --transactional-id p/0",
	})
	run := func() string {
		var logged bytes.Buffer
		g := newTestGraph("p", &memSource{step: 1, splits: [][]memRow{{{"a", 1, 1}}}})
		p, err := open(Options{Graph: g.graph, Cluster: anna, StateDir: t.TempDir(), Principal: "User:anna", Logger: slog.New(slog.NewTextHandler(&logged, nil))})
		noError(t, err)
		noError(t, errors.Join(p.Run(t.Context()), p.Close()))
		return logged.String()
	}
	const missing = create + "create,read,write --topic p.pipeline-status"
	if logged := run(); strings.Count(logged, missing) != 1 {
		t.Errorf("the run has logged\n%s", logged)
	}
	if o, err := Observe("p").Overview(t.Context(), anna); err != nil || o.Status != StatusStopped || !strings.Contains(o.Warning, "read on the topic p.pipeline-status") {
		t.Errorf("%+v, %v", o, err)
	}
	if err := Pause(t.Context(), anna, "p", PauseInfo{}); !errors.Is(err, client.ErrNotAuthorized) || !strings.Contains(err.Error(), "on the topic p.pipeline-status") {
		t.Errorf("pause: %v", err)
	}
	grant(t, admin, []string{missing})
	run()
	if o, err := Observe("p").Overview(t.Context(), anna); err != nil || o.Status != StatusFinished || o.Warning != "" {
		t.Errorf("with the ACL: %+v, %v", o, err)
	}
}
