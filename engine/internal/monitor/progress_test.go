package monitor

import (
	"bytes"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	_ "github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// TestWarnOnce: every batch of a source in the wrong unit carries the same warning.
func TestWarnOnce(t *testing.T) {
	var log bytes.Buffer
	p := NewProgress(&dsl.Graph{}, slog.New(slog.NewTextHandler(&log, nil)))
	for range 3 {
		p.WarnOnce("clicks", "its numbers look like seconds")
		p.WarnOnce("views", "its numbers look like seconds")
	}
	if n := strings.Count(log.String(), "look like seconds"); n != 2 || !strings.Contains(log.String(), "source=views") {
		t.Errorf("logged %d times:\n%s", n, &log)
	}
}

func TestHistogram(t *testing.T) {
	var h histogram
	for _, d := range []time.Duration{time.Millisecond, 2 * time.Millisecond, time.Hour} {
		h.add(d)
	}
	s := h.snapshot()
	got := []Bucket{s.Buckets[0], s.Buckets[1], s.Buckets[len(s.Buckets)-1]}
	if want := []Bucket{{time.Millisecond, 1}, {2500 * time.Microsecond, 2}, {time.Minute, 2}}; !slices.Equal(got, want) || s.Count != 3 || s.Sum != time.Hour+3*time.Millisecond {
		t.Errorf("%+v", s)
	}
}

// An idle pipeline whose only broker was killed stayed "running" and said nothing.
func TestStatusDuringAnOutage(t *testing.T) {
	var logged strings.Builder
	w := NewProgress(testedGraph(t), slog.New(slog.NewTextHandler(&logged, nil)))
	down := errors.New("dial hunter2")
	sources := map[string]*dsl.Node{"a": {Name: "a", Kind: dsl.Source}, "b": {Name: "b", Kind: dsl.Source}}
	for i, step := range []struct {
		source string
		err    error
		status Status
		cause  string
		lines  int
	}{
		{"a", nil, StatusRunning, "", 0},
		{"a", down, StatusRetrying, "source a: dial ${TOKEN}", 1},
		{"b", down, StatusRetrying, "source a: dial ${TOKEN}", 2},
		{"a", nil, StatusRetrying, "source b: dial ${TOKEN}", 3},
		{"b", nil, StatusRunning, "", 4},
	} {
		w.reportOutage(outageKey{node: sources[step.source]}, step.err)
		w.Life.Set(StatusRunning, "") // empty epochs keep succeeding
		if s := w.Snapshot(); s.Status != step.status || s.Cause != step.cause || strings.Count(logged.String(), "\n") != step.lines {
			t.Errorf("step %d: status %s, cause %q, log %q", i, s.Status, s.Cause, &logged)
		}
	}
}

// A restart of a server with twelve tables logged 24 warnings.
func TestAChangefeedHasOneOutage(t *testing.T) {
	var logged strings.Builder
	g := &dsl.Graph{}
	w := NewProgress(g, slog.New(slog.NewTextHandler(&logged, nil)))
	for _, name := range []string{"a", "b"} {
		g.Nodes = append(g.Nodes, &dsl.Node{Name: name, Kind: dsl.Source, Source: &connectors.SourcePlan{Changefeed: &connectors.ChangefeedPlan{}}})
	}
	for _, err := range []error{errors.New("down"), nil} {
		logged.Reset()
		for _, n := range g.Nodes {
			if w.reportOutage(outageKey{node: n}, err); (w.Life.outageOf(n) != "") != (err != nil) {
				t.Errorf("after %v, %s shows %q", err, n.Name, w.Life.outageOf(n))
			}
		}
		if got := logged.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "a, b") {
			t.Errorf("%v is logged as\n%s", err, got)
		}
	}
}

// While one node was down, the log showed neither the beginning nor the end of another's outage.
func TestEachOutageIsLogged(t *testing.T) {
	var logged strings.Builder
	w := NewProgress(testedGraph(t), slog.New(slog.NewTextHandler(&logged, nil)))
	down := errors.New("down")
	a, b, out := &dsl.Node{Name: "a", Kind: dsl.Source}, &dsl.Node{Name: "b", Kind: dsl.Source}, &dsl.Node{Name: "out", Kind: dsl.Sink}
	for i, step := range []struct {
		of   outageKey
		err  error
		want string
	}{
		{outageKey{node: a}, down, `"a source is unavailable; retrying" error="source a: down"`},
		{outageKey{node: a, meter: true}, down, ""},
		{outageKey{node: out}, down, `"a sink is unavailable; retrying" error="sink out: down"`},
		{outageKey{node: b}, down, `"a source is unavailable; retrying" error="source b: down"`},
		{outageKey{node: b}, down, ""},
		{outageKey{node: a}, nil, ""},
		{outageKey{node: a, meter: true}, nil, `"a source is available again" source=a`},
		{outageKey{node: b}, nil, `"the sources are available again" source=b`},
		{outageKey{node: out}, nil, `"the sinks are available again" sink=out`},
	} {
		logged.Reset()
		w.reportOutage(step.of, step.err)
		if _, got, _ := strings.Cut(strings.TrimSpace(logged.String()), "msg="); got != step.want {
			t.Errorf("step %d: logged %q, want %q", i, got, step.want)
		}
	}
}

func TestHealthOfASink(t *testing.T) {
	g := testedGraph(t)
	w := NewProgress(g, slog.New(slog.DiscardHandler))
	w.Life.Set(StatusRunning, "")
	h := w.Health(g.Nodes[1])
	h.Outage(errors.New("dial hunter2"))
	h.Backlog(7)
	h.Snapshot(12, 10)
	want := Remote{Reported: true, Outage: "sink out: dial ${TOKEN}", BacklogBytes: 7, SnapshotRows: 12, SnapshotTotal: 12}
	if s := w.Snapshot(); s.Status != StatusRetrying || s.Nodes[1].Remote != want || s.Nodes[0].Remote.Reported {
		t.Errorf("%s, %+v", s.Status, s.Nodes)
	}
	h.Outage(nil)
	h.Snapshot(12, 0)
	if s := w.Snapshot(); s.Status != StatusRunning || s.Nodes[1].Remote != (Remote{Reported: true, BacklogBytes: 7}) {
		t.Errorf("%s, %+v", s.Status, s.Nodes)
	}
}

// testedGraph copies a topic whose name is the secret hunter2.
func testedGraph(t *testing.T) *dsl.Graph {
	t.Helper()
	g, err := dsl.Parse("test.yaml", []byte(`
pipeline: copy
sources:
  in: {topic: "${TOKEN}", schema: {key: string}}
sinks:
  out: {from: in, topic: out}
`), dsl.Catalog{Getenv: func(string) (string, bool) { return "hunter2", true }})
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func TestLastTapEndsSampling(t *testing.T) {
	g := testedGraph(t)
	m, edge := newMonitor(g), dsl.Edge{From: g.Nodes[0]}
	first, _ := m.Tap(edge)
	second, _ := m.Tap(edge)
	sampled := func() bool { return m.ports[plan.PortOf(edge)].tapped.Load() != nil }
	first.Close()
	if first.Close(); !sampled() {
		t.Error("closing one tap twice has ended the other")
	}
	if second.Close(); sampled() {
		t.Error("the edge is still sampled")
	}
}
