package engine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// agedRecord returns a record whose event time is that long ago.
func agedRecord(v int, age time.Duration) client.Message {
	return client.Message{TimestampMs: time.Now().UnixMilli(), Value: fmt.Appendf(nil, `{"v":%d,"at":%d}`, v, time.Now().Add(-age).UnixMilli())}
}

const agedSource = "sources: {s: {topic: in, schema: {v: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}}\n"

func TestMaxAgeSparesRowsInAnOutbox(t *testing.T) {
	inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
		const file = "pipeline: p\n" + agedSource + "operators: {m: {from: s, map: {v: v}}}\nsinks: {o: {from: m, remote: {}, max_age: 10s}}"
		r.fail(errDown)
		w := s.start(file, Options{})
		s.await(w, StatusRunning)
		s.sendWhole("in", agedRecord(1, time.Hour), agedRecord(2, time.Second), agedRecord(3, 11*time.Second))
		s.awaitBacklog(w, 1)
		if got := nodeOf(w.Stats(), "o"); got.TooOld != 2 || got.In != 1 {
			t.Errorf("the sink has skipped %d rows and taken %d", got.TooOld, got.In)
		}
		time.Sleep(time.Minute)
		s.must(w.stop())
		r.fail(nil)
		s.start(strings.Replace(file, "10s", "5s", 1), Options{})
		s.expectRows(r, 2)
	})
}

func TestMaxAgeCountsFromTheEndOfAWindow(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		const file = "pipeline: p\n" + agedSource + `operators:
  hours: {from: s, aggregate: {window: {tumbling: 1h}, compute: {total: sum(v)}}}
  m: {from: hours, map: {total: total}}
sinks: {o: {from: m, topic: out}}`
		w := s.start(file, Options{}) // at a full hour
		s.sendWhole("in", agedRecord(1, 150*time.Minute))
		testwait.Until(t, "the first row", func() bool { return w.Stats().RowsIn == 1 })
		s.must(w.stop())
		w = s.start(strings.Replace(file, "topic: out", "topic: out, max_age: 10m", 1), Options{})
		s.sendWhole("in", agedRecord(2, 59*time.Minute), agedRecord(4, 0))
		s.expectTotals(10*time.Second, 2)
		if got := nodeOf(w.Stats(), "o").TooOld; got != 1 {
			t.Errorf("the sink has skipped %d rows, want the window that was open before the edit", got)
		}
	})
}

func TestMaxAgeForwardsTombstones(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.sendWhole("in", agedRecord(1, time.Hour), wholeRecord("k", "null"), agedRecord(2, 0))
		w := s.start("pipeline: p\n"+agedSource+"sinks: {o: {from: s, topic: {name: out, forward: true}, max_age: 10m}}", Options{})
		testwait.Until(t, "two records", func() bool { return len(s.results()) >= 2 })
		if got := s.results(); len(got) != 2 || !slices.Contains(got, "") || nodeOf(w.Stats(), "o").TooOld != 1 {
			t.Errorf("the topic has %q", got)
		}
	})
}
