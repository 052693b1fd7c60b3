package health

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/run/pipeview"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func behind(name string, seconds float64, lags ...int64) pipeview.Pipeline {
	p := pipeview.Pipeline{Name: name, State: engine.StatusRunning, LagSeconds: &seconds, LagRows: new(int64(500))}
	for i, lag := range lags {
		p.History = append(p.History, pipeview.Point{Time: noon.Add(time.Duration(i) * minTrend), LagRows: &lag})
	}
	return p
}

func TestProblemsAreGroupedAndRanked(t *testing.T) {
	r := &Report{Checked: noon, Pipelines: map[string]int{}}
	for _, p := range []pipeview.Pipeline{
		behind("brisk", 59, 1, 500), behind("slow", 61, 1, 500), behind("mending", 62, 900, 500), behind("new", 63),
		{Name: "a", State: engine.StatusLost, Since: noon}, {Name: "b", State: engine.StatusLost, Since: noon.Add(-time.Hour)},
		{Name: "c", State: engine.StatusFailed, Error: "one", Since: noon}, {Name: "d", State: engine.StatusFailed, Error: "two", Since: noon.Add(-time.Minute)},
		{Name: "e", State: engine.StatusStopped, LagSeconds: new(1e6), LagRows: new(int64(1))}, {Name: "f", State: engine.StatusEnded},
		{Name: "g", State: engine.StatusRunning, Sharing: pipeview.Sharing{Waiting: &pipeview.Waiting{Shards: []int{1}, Seconds: 11}}},
	} {
		r.checkPipeline(p)
	}
	r.add(Problem{Kind: "of a later release", Title: "Something", Since: noon})
	r.add(Problem{Kind: string(clusterapi.Offline), Title: "No leader", Since: noon})
	var got []string
	for _, p := range rank(group(r.Problems)) {
		got = append(got, fmt.Sprintf("%s, %v", p.Title, noon.Sub(p.Since)))
	}
	want := []string{
		"No leader, 0s", "Pipeline d has failed, 1m0s", "Pipeline c has failed, 0s", "2 pipelines are lost, 0s", "Pipeline g waits for a worker, 11s",
		"Pipeline new is behind its input, 1m3s", "Pipeline mending is catching up, 1m2s", "The lag of pipeline slow is growing, 1m1s", "Something, 0s",
	}
	if !slices.Equal(got, want) || r.Pipelines["finished"] != 1 {
		t.Errorf("got  %q\nwant %q\nstates %v", got, want, r.Pipelines)
	}
}

func TestALagNamesItsOpenTransaction(t *testing.T) {
	r, p := &Report{Checked: noon, Pipelines: map[string]int{}}, behind("p", 61)
	p.Delays = []pipeview.Delay{{Cause: "quiet", Text: "a quiet partition"}, {Cause: "transaction", Text: "an open transaction"}}
	r.checkPipeline(p)
	if want := "500 records wait, the oldest for 1m1s\nan open transaction"; len(r.Problems) != 1 || r.Problems[0].Cause != want {
		t.Errorf("the problems are %+v", r.Problems)
	}
}

func TestSinceOutlastsThePage(t *testing.T) {
	var m memory
	look := func(who string, after time.Duration, answered bool, problems ...Problem) []Problem {
		r := &Report{Checked: noon.Add(after), Problems: problems}
		if answered {
			r.Nodes = map[string]int{"up": 1}
		}
		m.date(api.Viewer{Principal: who}, r)
		return r.Problems
	}
	check := func(what string, got []Problem, since time.Duration, noticed bool) {
		t.Helper()
		if p := got[0]; p.Since.Sub(noon) != since || p.Noticed != noticed {
			t.Errorf("%s: since %v, noticed %t", what, p.Since.Sub(noon), p.Noticed)
		}
	}
	undated := Problem{Kind: other}
	check("at first", look("anna", 0, true, undated), 0, true)
	look("ben", time.Minute, true)
	look("anna", time.Minute, false)
	check("after others have looked, and an outage", look("anna", time.Hour, true, undated), 0, true)
	look("anna", 2*time.Hour, true)
	check("after it had ended", look("anna", 3*time.Hour, true, undated), 3*time.Hour, true)

	about := func(since time.Duration) Problem {
		return Problem{Kind: lagging, Since: noon.Add(since), estimated: true}
	}
	check("an estimate", look("ben", time.Hour, true, about(time.Minute)), time.Minute, false)
	check("one that drifts", look("ben", time.Hour+time.Second, true, about(2*time.Minute)), time.Minute, false)
	check("after a gap", look("ben", 2*time.Hour, true, about(time.Hour)), time.Hour, false)
}

func TestTimeAheadIsAProblemOfItsOwn(t *testing.T) {
	r := &Report{Checked: noon}
	r.checkLosses(pipeview.Pipeline{Name: "p", LastCommit: noon, Losses: []pipeview.Loss{{Kind: "clock", Text: "why", First: noon, Serious: noon}}})
	if len(r.Problems) != 1 || r.Problems[0].Kind != "time_ahead" || r.Problems[0].Cause != "why" || len(r.Losses) > 0 {
		t.Errorf("the report is %+v", r)
	}
}

func TestLossHealsWhileASilentPipelineRuns(t *testing.T) {
	for state, problems := range map[engine.Status]int{engine.StatusRunning: 0, engine.StatusStopped: 1} {
		r := &Report{Checked: noon.Add(lossHeals)}
		r.checkLosses(pipeview.Pipeline{Name: "p", State: state, LastCommit: noon, Losses: []pipeview.Loss{{Kind: "late", First: noon, Serious: noon}}})
		if len(r.Problems) != problems {
			t.Errorf("%s: the report is %+v", state, r)
		}
	}
}
