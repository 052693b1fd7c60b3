package engine

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/statuslog"
	"github.com/millrace/millrace/internal/query/outputs"
)

func chartedFile(title string) string {
	return totalsFile + "charts: {total: {from: t, show: number, y: total, title: " + title + "}}\n"
}

// chartTitle returns the title that the log has, or "".
func (s *site) chartTitle() string {
	o, err := outputs.Read(s.t.Context(), s.cluster, "p")
	if err != nil || len(o.Charts) == 0 {
		return ""
	}
	return o.Charts[0].Title
}

func TestOutputsAreThoseOfTheWorkerThatRuns(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		await := func(title string) {
			t.Helper()
			s.awaitOverview(Observe("p"), "the chart "+title, func(Overview) bool { return s.chartTitle() == title })
		}
		first := s.start(chartedFile("first"), Options{Worker: "a"})
		s.addAndExpect(1, 1)
		await("first")

		second := s.start(chartedFile("second"), Options{Worker: "b"})
		s.awaitOverview(Observe("p"), "a standby", func(Overview) bool { return second.Status() == StatusStandby })
		if title := s.chartTitle(); title != "first" || second.shard.Version != first.shard.Version {
			t.Errorf("with a standby: the title %q, and the versions %s and %s", title, first.shard.Version, second.shard.Version)
		}
		s.must(first.stop())
		await("second")

		late := statuslog.Entry{Key: outputs.Key, Value: outputs.Of(first.options.Graph)} // as from a worker that was frozen
		s.must(statuslog.NewTopic("p").Write(t.Context(), s.client, late))
		await("second")
		s.must(second.stop())

		err := s.start(strings.Replace(chartedFile("refused"), "sum(v)", "max(v)", 1), Options{}).wait()
		if title := s.chartTitle(); err == nil || title != "second" {
			t.Errorf("after a version that ended with %v: the title %q", err, title)
		}
	})
}

// A worker can crash after its first commit, before anything in the background has run.
func TestMarksOfARewindPrecedeItsResults(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		w := s.start(totalsFile, Options{})
		s.addAndExpect(1, 1)
		s.must(w.stop())
		described, err := outputs.Of(w.options.Graph).Encode()
		s.must(err)
		r := statuslog.Start(t.Context(), statuslog.ReporterOptions{
			Client: s.client, Pipeline: "p", Logger: w.shard.Logger, Progress: w.shard.Progress, Outputs: described,
		})
		defer r.Finish(true)
		for offset := range int64(2) {
			s.must(r.Refresh(t.Context()))
			s.must(r.PrepareOutputs(t.Context(), outputs.Rewinds{"out": {{Offsets: []int64{offset}}}}, outputs.History{}))
			o, err := outputs.Read(t.Context(), s.cluster, "p")
			if s.must(err); len(o.Sinks[0].Rewinds) != 1 || o.Sinks[0].Rewinds[0].Offsets[0] != offset {
				t.Errorf("after rewind %d the log has the marks %+v", offset, o.Sinks[0].Rewinds)
			}
		}
	})
}

// A loss ends with time only where no state carries it on.
func TestLossesThatEndWithTime(t *testing.T) {
	g, err := dsl.Parse("p.yaml", []byte(`pipeline: p
sources: {in: {topic: in, schema: {k: string, at: timestamp}, event_time: {field: at, out_of_order: 0s}}}
operators:
  hourly: {from: in, aggregate: {by: k, window: {tumbling: 1h}, compute: {n: count()}}}
  totals: {from: in, aggregate: {by: k, compute: {all: count()}}}
  days: {from: in, aggregate: {by: {day: date(at)}, compute: {n: count()}}}
  shares: {from: {left: hourly, right: totals}, join: {on: k, lookup: true}}
  sums: {from: hourly, aggregate: {by: k, compute: {n: sum(n)}}}
  best: {from: hourly, top: {rows: 1, by: k, order: n}}
sinks: {best: {from: best, topic: d}, shares: {from: shares, topic: a}, sums: {from: sums, topic: b}, days: {from: days, topic: c}}
`), dsl.Catalog{})
	if err != nil {
		t.Fatal(err)
	}
	loss := func(operator string) outputs.Loss { return outputs.Loss{Operator: operator, Since: new(int64(1))} }
	record, _ := outputs.Of(g).Encode()
	record = outputs.WithHistory(record, g, outputs.History{Losses: outputs.Losses{
		"shares": {loss("hourly"), loss("totals")}, "sums": {loss("hourly")}, "best": {loss("hourly")},
		"days": {loss("days"), {Operator: "in"}},
	}})
	var o outputs.Outputs
	if err := json.Unmarshal(record, &o); err != nil {
		t.Fatal(err)
	}
	var ending []string
	for _, s := range o.Sinks {
		for _, l := range s.Losses {
			if l.Ends {
				ending = append(ending, l.Operator+" in "+s.Name)
			}
		}
	}
	slices.Sort(ending)
	if got := strings.Join(ending, ", "); got != "days in days, hourly in shares" {
		t.Errorf("these end: %s", got)
	}
}
