package engine

import (
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/engine/internal/statuslog"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

func (s *site) pause() {
	s.t.Helper()
	s.must(Pause(s.t.Context(), s.cluster, "p", PauseInfo{By: "ann", Reason: "backup"}))
	s.awaitState(StatusPaused)
}

func (s *site) resume() {
	s.t.Helper()
	s.must(Resume(s.t.Context(), s.cluster, "p"))
}

// expectWaiting waits until a worker has measured that rows wait for it, and checks how many results there are.
func (s *site) expectWaiting(w *worker, rows int64, results int) {
	s.t.Helper()
	s.await(w, StatusPaused)
	testwait.Until(s.t, "the lag", func() bool { return w.Stats().Lag.Rows == rows })
	if got := s.results(); len(got) != results {
		s.t.Fatalf("while paused, the results are %v", got)
	}
}

func TestAPauseOutlivesItsWorkers(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		a := s.start(totalsFile, Options{Worker: "a"})
		s.addAndExpect(1, 1)
		s.pause()
		first := s.expectState(StatusPaused)
		s.must(Pause(t.Context(), s.cluster, "p", PauseInfo{By: "bob"}))
		if o := s.expectState(StatusPaused); *o.Pause != *first.Pause || o.Pause.Reason != "backup" || !o.Since.Equal(o.Pause.At) {
			t.Errorf("paused twice: %+v, then %+v", first.Pause, o.Pause)
		}
		s.add(2)
		b := s.start(totalsFile, Options{Worker: "b"})
		s.expectWaiting(a, 1, 1)
		s.must(a.stop())
		s.expectWaiting(b, 1, 1)
		if found, err := b.Get(t.Context(), "t"); err != nil || len(found.Rows) != 1 || !strings.Contains(string(found.Rows[0]), `"total":1`) {
			t.Errorf("a read while paused: %s, %v", found.Rows, err)
		}
		s.must(b.stop())
		s.expectState(StatusPaused)

		c := s.start(totalsFile, Options{Worker: "c"})
		s.expectWaiting(c, 1, 1)
		s.resume()
		s.resume()
		s.expect(1, 3)
		if o := s.awaitState(StatusRunning); o.Pause != nil {
			t.Errorf("%+v", o.Pause)
		}
	})
}

func TestAChangedPipelineWaitsForTheEndOfAPause(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		w := s.start(totalsFile, Options{})
		s.addAndExpect(1, 1)
		s.pause()
		s.must(w.stop())
		w = s.start(strings.Replace(totalsFile, "sum(v)", "sum(v * 10)", 1), Options{State: &StatePolicy{Rebuild: []string{AllOperators}}})
		s.expectWaiting(w, 0, 1)
		s.awaitState(StatusPaused)
		s.resume()
		s.expect(1, 10)
	})
}

func TestAHoldEmptiesTheGroup(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		a, b := s.start(totalsFile, Options{Worker: "a"}), s.start(totalsFile, Options{Worker: "b"})
		s.addAndExpect(1, 1)
		testwait.Until(t, "both runs", func() bool { return a.membership.Load() != nil && b.membership.Load() != nil })
		// A worker that is stopped while it joins stays in the group for a session, which is long here.
		joined := func() {
			for _, w := range []*worker{a, b} {
				testwait.Until(t, "both workers", func() bool {
					group := w.membership.Load().group
					select {
					case <-group.Leaving(): // of the membership before the hold
						return false
					default:
						return len(group.currentView().Workers) == 2
					}
				})
			}
		}
		joined()
		replacedHold, err := Hold(t.Context(), s.cluster, "p", PauseInfo{Reason: "dies"})
		s.must(err)
		release, err := Hold(t.Context(), s.cluster, "p", PauseInfo{Reason: "rewind"})
		s.must(errors.Join(err, replacedHold(t.Context())))
		late := s.start(totalsFile, Options{Worker: "c"})
		for _, w := range []*worker{a, b, late} {
			s.await(w, StatusPaused)
		}
		if o := s.expectState(StatusPaused); len(o.Workers) > 0 || o.Pause.Reason != "rewind" {
			t.Errorf("%+v", o)
		}
		s.must(late.stop())

		own := s.start(totalsFile, Options{Worker: "holder", unreported: true})
		s.addAndExpect(2, 3)
		s.expectState(StatusPaused)
		s.must(errors.Join(own.stop(), release(t.Context())))
		s.addAndExpect(3, 6)
		joined()

		s.pause()
		release, err = Hold(t.Context(), s.cluster, "p", PauseInfo{})
		s.must(err)
		s.must(release(t.Context()))
		s.awaitOverview(Observe("p"), "the pause from before", func(o Overview) bool { return o.Status == StatusPaused && len(o.Workers) == 2 })
		joined()
		_, err = Hold(t.Context(), s.cluster, "p", PauseInfo{})
		s.must(err)
		s.resume()
		s.addAndExpect(4, 10)
	})
}

func TestPauseAndHoldOfSeveralShards(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		a, b := s.join("a", Options{}), s.join("b", Options{})
		s.awaitShards(a, 2)
		s.fill()
		s.fill()
		s.pause() // with rows between the shards
		results := len(s.results())
		s.fill()
		s.awaitEpochs([]*worker{a, b}, 5)
		if got := s.results(); len(got) != results || a.Status() != StatusPaused || b.Status() != StatusPaused {
			t.Errorf("%d results became %v, while the workers are %s and %s", results, got, a.Status(), b.Status())
		}
		s.resume()
		s.fill()
		release, err := Hold(t.Context(), s.cluster, "p", PauseInfo{})
		s.must(err)
		if o := s.expectState(StatusPaused); len(o.Shards) != 1 {
			t.Errorf("the workers have left no cut: %+v", o)
		}
		s.must(release(t.Context()))
		s.fill()
		s.expectWindows()
		s.pause()
		s.must(errors.Join(a.stop(), b.stop()))
	})
}

// The clock of idle partitions would leap over the pause, and close the window that the next rows belong to.
func TestEventTimeStandsStillDuringAPause(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		w := s.start(`pipeline: p
options: {state_partitions: 1, epoch_max: 10ms}
sources: {s: {topic: in, schema: {t: timestamp}, event_time: {field: t, out_of_order: 0s, idle: 1s, on_silence: advance}}}
operators: {n: {from: s, aggregate: {window: {hopping: {size: 1m, slide: 2s}}, compute: {n: count()}}}}
sinks: {o: {from: n, topic: out}}
`, Options{})
		s.addText(`{"t":"2024-01-01T00:00:00Z"}`)
		testwait.Until(t, "the row", func() bool { return w.Stats().RowsIn == 1 })
		watermark := w.Stats().Watermark
		testwait.Until(t, "the partition to be idle", func() bool { return w.Stats().Watermark.After(watermark) })
		s.pause()
		before := w.Stats()
		time.Sleep(5 * time.Second) // idle time moves in steps of a second, half a second late
		if now := w.Stats(); !now.Watermark.Equal(before.Watermark) || now.Commits != before.Commits {
			t.Errorf("the watermark has moved from %v to %v, in %d commits", before.Watermark, now.Watermark, now.Commits-before.Commits)
		}
		s.resume()
		testwait.Until(t, "the next window", func() bool { return w.Stats().Watermark.After(before.Watermark) })
		if moved := w.Stats().Watermark.Sub(before.Watermark); moved != 2*time.Second {
			t.Errorf("the watermark has leapt by %v", moved)
		}
	})
}

func TestIntakesAcceptDuringAPause(t *testing.T) {
	for _, verb := range []string{"pushed", "pulled"} {
		t.Run(verb, func(t *testing.T) {
			inIntakeSite(t, func(t *testing.T, s *intakeSite) {
				file := intakeFile("s", verb+": {}")
				w, r := s.run(file, Options{})
				s.sendAndExpect(r, 1, 1)
				s.pause()
				s.send(r, valueRecords(2)...)
				s.must(w.stop())
				w, r = s.run(file, Options{})
				s.send(r, valueRecords(4)...)
				if s.await(w, StatusPaused); len(s.results()) != 1 {
					t.Fatalf("while paused, the results are %v", s.results())
				}
				s.resume()
				testwait.Until(t, "the total", func() bool { return slices.Contains(s.results(), `{"total":7}`) })
			})
		})
	}
}

func TestABacklogIsDeliveredDuringAPause(t *testing.T) {
	inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
		r.fail(errDown)
		w := s.start(remoteFile(""), Options{})
		s.add(1, 2)
		s.awaitBacklog(w, 2)
		s.awaitOverview(Observe("p"), "the outage", func(o Overview) bool {
			return o.Status == StatusRetrying && strings.Contains(o.LastError.Text, "the target is down")
		})
		s.pause()
		s.add(3)
		r.fail(nil)
		s.expectRows(r, 1, 2)
		s.resume()
		s.expectRows(r, 1, 2, 3)
	})
}

// A frozen process woke to the orders of a hold that was over. It left for the hold and joined again as a new
// member, which ended the process that had taken its name meanwhile.
func TestAHoldDoesNotGiveAReplacedWorkerItsNameBack(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.opened = func(p *Pipeline) { p.leaveTimeout = time.Hour }
		old := s.start(totalsFile, Options{Worker: "a"})
		s.addAndExpect(1, 1)
		leaving, replacement := make(chan struct{}), make(chan struct{})
		old.asked.Store(new(func(req kmsg.Request) {
			if req.Key() == kmsg.LeaveGroup.Int16() {
				close(leaving)
				<-replacement
			}
		}))
		order := func(on bool) { // Hold would wait for the worker to leave
			hold := statuslog.Entry{Key: statuslog.HoldKey, Value: statuslog.Order{On: on, At: time.Now()}}
			s.must(statuslog.NewTopic("p").Write(t.Context(), s.client, hold))
		}
		order(true)
		testwait.Receive(t, "the worker to leave", leaving)
		order(false)
		successor := s.start(totalsFile, Options{Worker: "a"})
		s.addAndExpect(2, 3)
		close(replacement)
		if err := old.wait(); !replaced(err) || !strings.Contains(err.Error(), "another process runs worker a") {
			t.Errorf("the replaced worker returned %v", err)
		}
		s.addAndExpect(3, 6)
		s.must(successor.stop())
	})
}

// After a rewind had ended, every worker that started hung: its first fetch of the status topic had the hold
// but not its end, and obeying it cut the read short.
func TestAHoldThatHasEndedStopsNoWorker(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		w := s.start(totalsFile, Options{})
		s.addAndExpect(1, 1)
		s.must(w.stop())
		release, err := Hold(t.Context(), s.cluster, "p", PauseInfo{Reason: "rewind"})
		s.must(err)
		c, status := client.New(s.cluster, client.Options{}), statuslog.NewTopic("p")
		for range 8 { // more than one fetch takes
			noise := make([]byte, 256<<10)
			rand.Read(noise)
			s.must(status.Write(t.Context(), c, statuslog.Entry{Key: "unknown", Value: noise}))
		}
		held := s.start(totalsFile, Options{})
		s.await(held, StatusPaused)
		s.must(release(t.Context()))
		s.addAndExpect(2, 3)
		s.must(held.stop())

		s.start(totalsFile, Options{})
		s.addAndExpect(3, 6)
	})
}
