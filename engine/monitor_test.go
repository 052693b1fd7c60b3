package engine

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	_ "github.com/millrace/millrace/connectors/file"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// watched is a pipeline whose source reads the topic "in".
type watched struct {
	*Pipeline
	t *testing.T
}

func openWatched(t *testing.T, cluster client.Cluster, rest string) watched {
	t.Helper()
	g, err := dsl.Parse("test.yaml", []byte(`
pipeline: watched
options: {epoch_max: 20ms}
sources:
  in:
    topic: in
    schema: {key: string, value: int64, note: string|null, at: timestamp(s)}
    event_time: {field: at, out_of_order: 0s, idle: never}
`+rest), dsl.Catalog{Getenv: func(string) (string, bool) { return "hunter2", true }})
	noError(t, err)
	p := openPipeline(t, &testGraph{graph: g}, cluster, t.TempDir())
	t.Cleanup(func() { noError(t, p.Close()) })
	noError(t, p.shard.Client.EnsureTopics(t.Context(), client.TopicSpec{Name: "in", Partitions: 1}))
	return watched{p, t}
}

func (w watched) produce(values ...string) {
	p := w.shard.Client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for _, v := range values {
		noError(w.t, p.Append("in", 0, time.Now().UnixMilli(), nil, []byte(v)))
	}
	noError(w.t, p.Flush(w.t.Context()))
}

func (w watched) node(name string) *dsl.Node {
	nodes := w.options.Graph.Nodes
	return nodes[slices.IndexFunc(nodes, func(n *dsl.Node) bool { return n.Name == name })]
}

func (w watched) awaitRows(n int64) Stats {
	w.t.Helper()
	return awaitStats(w.t, w.Pipeline, func(s Stats) bool { return s.RowsIn == n })
}

func inputRecord(key string, value, second int) string {
	return fmt.Sprintf(`{"key":%q,"value":%d,"note":"unread","at":%d}`, key, value, second)
}

// startRun runs p until stop is called or the test ends.
func startRun(t *testing.T, p *Pipeline) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- p.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return stop
}

func awaitStats(t *testing.T, p *Pipeline, reached func(Stats) bool) (s Stats) {
	t.Helper()
	testwait.For(t, func() error {
		s = p.Stats()
		if reached(s) {
			return nil
		}
		if s.Status == StatusFailed {
			t.Fatalf("the pipeline has failed: %+v", s)
		}
		return fmt.Errorf("the statistics are %+v", s)
	})
	return s
}

// wantSample compares a sample that skipped nothing. Retractions begin with a minus.
func wantSample(t *testing.T, s Sample, want ...string) {
	t.Helper()
	var got []string
	for _, r := range s.Rows {
		got = append(got, map[bool]string{true: "-"}[r.Retracted]+string(r.Values))
	}
	if !slices.Equal(got, want) || s.Skipped != 0 {
		t.Errorf("rows are %v with %d skipped, want %v", got, s.Skipped, want)
	}
}

const watchedWindows = `
on_error: drop
operators:
  some: {from: in, filter: 100 % value != 0}
  sums: {from: some, aggregate: {by: [key], window: {tumbling: 10s, lateness: 0s}, compute: {sum: sum(value)}}}
  signed: {from: sums, map: {sum: sum, token: '"${TOKEN}"'}}
sinks:
  out: {from: signed, topic: out}
`

func TestTaps(t *testing.T) {
	t.Parallel()
	w := openWatched(t, newCluster(t), watchedWindows)
	m, edge := w.Monitor(), dsl.Edge{From: w.node("some")}
	if _, ok := m.Tap(dsl.Edge{From: edge.From, Port: "nowhere"}); ok {
		t.Error("tapped a port that does not exist")
	}
	first, _ := m.Tap(edge)
	late, _ := m.Tap(dsl.Edge{From: w.node("sums"), Port: plan.LatePort})
	w.produce(inputRecord("filtered", 1, 20), inputRecord("a", 3, 20))
	startRun(t, w.Pipeline)
	w.awaitRows(2)
	second, _ := m.Tap(edge)
	w.produce(inputRecord("b", 7, 1)) // into the buffers of the first batch
	w.awaitRows(3)

	const a, b = `["a",3,"1970-01-01T00:00:20Z"]`, `["b",7,"1970-01-01T00:00:01Z"]`
	s := first.Next()
	wantSample(t, s, a, b)
	wantSample(t, second.Next(), b)
	wantSample(t, late.Next(), b)
	if got := s.Columns[1:3]; !slices.Equal(got, []SampleColumn{{Name: "value", Type: "int64"}, {Name: "at", Type: "timestamp(s)"}}) {
		t.Errorf("columns are %v", got)
	}

	first.Close()
	first.Close()
	w.produce(slices.Repeat([]string{inputRecord("a", 3, 20)}, 1000)...)
	w.awaitRows(1003)
	if s := second.Next(); len(s.Rows) == 0 || len(s.Rows) > 100 || len(s.Rows)+int(s.Skipped) != 1000 {
		t.Errorf("a flood of 1000 gave %d rows and %d skipped", len(s.Rows), s.Skipped)
	}
}

// TestResultsOfAbortedEpochsAreNotShown: the poison row aborts epochs that have emitted windows.
func TestResultsOfAbortedEpochsAreNotShown(t *testing.T) {
	t.Parallel()
	src := &memSource{splits: [][]memRow{{{"a", 1, 0}, {"a", 2, 2000}, {"a", 9, 1}, {"a", 3, 4000}, {"a", -1, 4001}, {"end", 0, 6000}}}, step: 1}
	g := newTestGraph("aborted", src)
	g.graph.Options.EpochMax = time.Minute
	g.op.fail = func(_ string, value int64) error { return map[int64]error{-1: errBrokenPipe}[value] }
	p := openPipeline(t, g, newCluster(t), t.TempDir())
	noError(t, p.Run(t.Context()))
	noError(t, p.Close())
	if s := p.Stats(); s.Status != StatusEnded || s.Nodes[1].Out <= 4 {
		t.Fatalf("no window was emitted twice, or the run has not ended: %+v", s)
	}
	for _, n := range g.graph.Nodes[1:4] {
		s, _ := p.Monitor().Results(n, 0)
		want := []string{`["a",1000,1]`, `["a",3000,2]`, `["a",5000,3]`}
		if n == g.graph.Nodes[1] { // the sinks do not get the open window
			want = append(want, `["end",7000,0]`)
		}
		wantSample(t, s, want...)
		s, _ = p.Monitor().Results(n, s.Cursor)
		wantSample(t, s)
	}
	if rows := p.Monitor().Rejected(0); len(rows) != 2 {
		t.Errorf("want the late row and the poison row once each: %+v", rows)
	}
}

func TestResultsOfATable(t *testing.T) {
	t.Parallel()
	w := openWatched(t, newCluster(t), `
operators:
  sums: {from: in, aggregate: {by: [key], compute: {sum: sum(value)}}}
  small: {from: sums, filter: sum < 3}
sinks:
  out: {from: small, topic: out}
`)
	startRun(t, w.Pipeline)
	for i := range int64(3) {
		w.produce(inputRecord("a", 1, 1))
		w.awaitRows(i + 1)
	}
	const one, two, three = `["a",1]`, `["a",2]`, `["a",3]`
	s, _ := w.Monitor().Results(w.node("sums"), 0)
	wantSample(t, s, one, "-"+one, two, "-"+two, three)
	s, _ = w.Monitor().Results(w.node("out"), 0)
	wantSample(t, s, one, two, "-"+two)
	if !s.Table || !slices.Equal(s.Key, []string{"key"}) {
		t.Errorf("table %v, key %v", s.Table, s.Key)
	}
}

func TestResultsHideSecretsAndOmitWhatTheSinkRejects(t *testing.T) {
	t.Parallel()
	w := openWatched(t, newCluster(t), `
on_error: drop
operators:
  huge: {from: in, map: {v: value * 1e308, token: '"${TOKEN}"'}}
sinks:
  out: {from: huge, topic: out}
`)
	w.produce(inputRecord("a", 10, 1), inputRecord("a", 1, 1))
	startRun(t, w.Pipeline)
	w.awaitRows(2)
	s, _ := w.Monitor().Results(w.node("out"), 0)
	wantSample(t, s, `[1e+308,"${TOKEN}"]`)
	if rows := w.Monitor().Rejected(0); len(rows) != 1 || rows[0].Node.Name != "out" || strings.Contains(string(rows[0].Row), "hunter2") {
		t.Errorf("rejected %+v", rows)
	}
}

func TestRejectedRows(t *testing.T) {
	t.Parallel()
	w := openWatched(t, newCluster(t), watchedWindows)
	garbage := strings.Repeat("\xff", 100_000)
	w.produce(garbage, inputRecord("zero", 0, 20))
	startRun(t, w.Pipeline)
	w.awaitRows(2)
	w.produce(slices.Repeat([]string{inputRecord("late", 3, 5)}, 1000)...)
	w.awaitRows(1002)

	const kept = 100
	rows := w.Monitor().Rejected(0)
	if len(rows) != 2+kept || len(w.Monitor().Rejected(rows[1].Seq)) != kept {
		t.Fatalf("%d rows, want two failures and then %d late rows", len(rows), kept)
	}
	by := map[string]RejectedRow{}
	for _, r := range rows {
		by[r.Node.Name] = r
	}
	if r := by["in"]; string(r.Record) != garbage[:4<<10] || !r.Truncated || r.Row != nil || r.Cause == "" {
		t.Errorf("the undecoded record: %+v", r)
	}
	if r := by["some"]; r.Late || r.Topic != "in" || r.Offset != 1 || string(r.Row) != `{"key":"zero","value":0,"at":"1970-01-01T00:00:20Z"}` {
		t.Errorf("the failed row: %+v", r)
	}
	const cause = "event time 1970-01-01T00:00:05Z is 15s behind the watermark 1970-01-01T00:00:20Z"
	if r := by["sums"]; !r.Late || r.Cause != cause || r.Split != "in/0" || r.Watermark.Unix() != 20 || r.EventTime.Unix() != 5 || !json.Valid(r.Row) {
		t.Errorf("the late row: %+v", r)
	}
}

func TestTheRowThatStopsAPipelineIsKept(t *testing.T) {
	t.Parallel()
	w := openWatched(t, newCluster(t), strings.Replace(watchedWindows, "drop", "{action: drop, max_rate: 0.5}", 1))
	w.produce(slices.Repeat([]string{"{"}, dsl.PolicyMinRows)...)
	err := w.Run(t.Context())
	if s := w.Stats(); err == nil || s.Status != StatusFailed || s.Cause != err.Error() {
		t.Fatalf("Run returned %v; status %s: %s", err, s.Status, s.Cause)
	}
	rows := w.Monitor().Rejected(0)
	if last := rows[len(rows)-1]; !strings.Contains(err.Error(), fmt.Sprintf("row in/0:%d:", last.Offset)) {
		t.Errorf("the last row has offset %d, but: %v", last.Offset, err)
	}
}

func TestRejectedRowsOfAFileHaveTheirText(t *testing.T) {
	t.Parallel()
	const (
		early    = `{"a": 0, "bs": [1], "at": 20}`
		unnested = `{"a": 1, "bs": [1, 1, 0], "at": 20}`
		late     = `{"a": 1, "bs": [1], "at": 5, "undeclared": true}`
	)
	path := filepath.Join(t.TempDir(), "in.json")
	noError(t, os.WriteFile(path, []byte(unnested+early+"\n"+unnested+"\n"+late+"\n"), 0o600))
	g, err := dsl.Parse("test.yaml", fmt.Appendf(nil, `
pipeline: originals
on_error: drop
sources:
  in:
    file: %q
    format: json
    schema: {a: int64, bs: [int64], at: timestamp(s)}
    event_time: {field: at, out_of_order: 0s}
operators:
  first: {from: in, filter: 1 %% a == 0}
  each: {from: first, unnest: bs}
  second: {from: each, filter: 1 %% bs == 0}
  counts: {from: second, aggregate: {by: [a], window: {tumbling: 10s, lateness: 0s}, compute: {n: count()}}}
sinks:
  out: {from: counts, topic: out}
`, path), dsl.Catalog{})
	noError(t, err)
	p := openPipeline(t, &testGraph{graph: g}, newCluster(t), t.TempDir())
	t.Cleanup(func() { noError(t, p.Close()) })
	noError(t, p.Run(t.Context()))
	var got []string
	for _, r := range p.Monitor().Rejected(0) {
		got = append(got, fmt.Sprintf("%s:%d %s", r.Node.Name, r.Offset, r.Record))
	}
	// After unnest, the two records of line 1 cannot be told apart.
	if want := []string{"first:1 " + early, "second:1 ", "second:2 " + unnested, "counts:3 " + late}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
