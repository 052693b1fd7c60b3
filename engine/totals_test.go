package engine

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// The counts began at zero with each run, and included the rows of an epoch that had failed.
func TestTotalsCountEachCommittedRowOnce(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		w := s.start(totalsFile, Options{})
		s.addAndExpect(1, 1)
		s.addText(`{"v":"three"}`)
		if w.wait() == nil {
			t.Fatal("the run has not failed")
		}
		if c := s.expectState(StatusFailed).Totals.Pipeline(); c.In != 1 || c.Out != 1 || c.Failed != 0 {
			t.Errorf("after a failure: %+v", c)
		}

		s.addText(`{"v":"four"}`)
		w = s.start(strings.Replace(totalsFile, "topic: in,", "topic: in, on_error: drop,", 1), Options{})
		s.addAndExpect(2, 3)
		s.must(w.stop())
		for _, totals := range []Totals{w.Stats().Totals, s.expectState(StatusStopped).Totals} {
			c, causes := totals.Pipeline(), totals.Causes()
			if c.In != 4 || c.Out != 2 || c.Failed != 2 || totals.Node(dsl.Operator, "t").In != 2 || len(causes) != 1 || causes[0].Rows != 2 {
				t.Errorf("after a restart: %+v", totals)
			}
		}
	})
}

// After a clean stop, the totals were those of the worker with shard 0.
func TestTotalsSurviveChangesOfTheLayout(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		var workers []*worker
		expect := func() {
			rows := int64(len(workers) * eventKeys * eventPartitions)
			o := s.awaitOverview(Observe("p"), "the totals", func(o Overview) bool { return o.Totals.Pipeline().In >= rows && o.Lag.Rows == 0 })
			if got := o.Totals.Pipeline().In; got != rows {
				t.Fatalf("%d workers have read %d rows, want %d", len(workers), got, rows)
			}
		}
		for _, name := range []string{"a", "b", "c"} {
			if workers = append(workers, s.join(name, Options{})); len(workers) > 1 {
				s.awaitShards(workers[0], len(workers))
			}
			s.await(workers[0], StatusRunning)
			s.fill()
			expect()
		}
		s.must(errors.Join(workers[0].stop(), workers[1].stop(), workers[2].stop()))
		expect()
	})
}

// The lag's time counted from the last commit, or from the worker's start. Its rows included deleted records.
func TestLagIsOfTheRowsThatWait(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		w := s.start(totalsFile, Options{})
		s.addAndExpect(1, 1)
		s.pause()
		s.must(w.stop())
		expect := func(who string, lag func() Lag, rows int64, written time.Time) {
			t.Helper()
			testwait.Until(t, who, func() bool { return lag().Rows == rows })
			if age := lag().Time; (age - time.Since(written)).Abs() > 5*time.Second { // in virtual time
				t.Errorf("%s: the oldest of %d rows is %v old, want %v", who, rows, age, time.Since(written))
			}
		}
		var written []time.Time
		p := client.New(s.cluster, client.Options{}).NewProducer(client.ProducerOptions{})
		defer p.Close()
		for range 3 {
			time.Sleep(time.Minute)
			written = append(written, time.Now())
			s.must(errors.Join(p.Append("in", 0, time.Now().UnixMilli(), nil, []byte(`{"v":1}`)), p.Flush(t.Context())))
		}
		logged := func() Lag {
			return s.awaitOverview(Observe("p"), "an overview", func(Overview) bool { return true }).Lag
		}
		expect("without a worker", logged, 3, written[0])
		w = s.start(totalsFile, Options{})
		own := func() Lag { return w.Stats().Lag }
		expect("the worker", own, 3, written[0])
		expect("the log", logged, 3, written[0])
		s.trimBefore("in", 3)
		expect("the worker, after a deletion", own, 1, written[2])
		expect("the log, after a deletion", logged, 1, written[2])
	})
}

// Rows that a split had read ahead during a commit were missing from the totals of its nodes.
func TestTotalsIncludeRowsThatAreReadAhead(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		w := s.start(`pipeline: p
options: {epoch_max: 10ms}
sources: {s: {generate: {rows: 60000, fields: [{name: v, kind: sequence}]}}}
operators: {odd: {from: s, filter: 1 % (v % 2) == 0, on_error: drop}}
sinks: {o: {from: odd, topic: out}}
`, Options{})
		s.must(w.wait())
		totals := s.expectState(StatusFinished).Totals
		if c := totals.Pipeline(); c.In != 60000 || c.Out != 30000 || c.Failed != 30000 || totals.Node(dsl.Operator, "odd") != (monitor.Count{In: 60000, Out: 30000, Failed: 30000}) {
			t.Errorf("%+v", totals)
		}
	})
}

// The note on lost rows had a count of its own in the status topic, which a killed worker left short of the totals.
func TestLostRowsAreCountedByTheTotals(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		file := minutesFile + "on_error: drop"
		w := s.start(file, Options{})
		s.addOneLate()
		s.addText("bad")
		s.expectLosses("s failed 1", "s late 1")
		s.must(w.stop())
		eachRecord(t, s.cluster, "p.pipeline-status", true, func(key, value string, _ bool) {
			if strings.HasPrefix(key, "losses/") && strings.Contains(value, `"rows":1`) {
				t.Errorf("the status topic counts too: %s", value)
			}
		})

		s.must(s.client.DeleteTopics(t.Context(), "p.pipeline-status"))
		s.start(file, Options{})
		s.addAt(2000)
		s.addText("bad")
		s.expectLosses("s failed 2", "s late 2")
	})
}

// The totals count what a rewind reads again, but a row that is lost again is still one lost row.
func TestTotalsAfterARewind(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		file := minutesFile + "on_error: drop"
		s.start(file, Options{})
		s.addOneLate()
		s.addText("bad")
		expect := func(readings int64, inReplay ...string) {
			t.Helper()
			time.Sleep(time.Minute)
			totals := s.expectState(StatusRunning).Totals
			if c := totals.Pipeline(); c.In != 4*readings || c.Out != readings || c.Late != readings || c.Failed != readings || totals.Causes()[0].Rows != readings {
				t.Fatalf("after %d readings: %+v", readings, totals)
			}
			s.expectLosses(append([]string{"s failed 1", "s late 1"}, inReplay...)...)
		}
		expect(1)
		s.must(Rewind(t.Context(), s.options(file, Options{}), time.Time{}, PauseInfo{}))
		expect(2)
		s.must(Rewind(t.Context(), s.options(file, Options{}), trickleStart.Add(time.Hour), PauseInfo{})) // reads only for the state
		expect(2, "s late_in_replay 1", "s replay 1")
	})
}
