package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

const rebuiltPipeline = `
pipeline: NAME
options: {epoch_max: 20ms, checkpoint: 100ms, state_partitions: 4}
sources:
  rows:
    topic: {name: in, batch_rows: BATCH}
    schema: {key: string, value: int64, at: timestamp(ms)}
    event_time: {field: at, out_of_order: 50ms, idle: never}
operators:
  some: {from: rows, filter: value % 5 != 0}
OPERATORS
sinks:
  out: {from: last, topic: NAME_out}
`

// changes are operators as they were and as they are, and how long the windows of the
// results were.
var changes = []struct {
	name, rebuild string
	window        time.Duration
	was, is       string
}{
	{"function", "last", time.Second,
		`  last: {from: some, aggregate: {by: [key], window: {tumbling: 1s}, compute: {n: sum(value)}}}`,
		`  last: {from: some, aggregate: {by: [key], window: {tumbling: 1s}, compute: {n: max(value), m: count_distinct(value)}}}`},
	{"key", "last", time.Second,
		`  last: {from: some, aggregate: {by: [key], window: {tumbling: 1s}, compute: {n: sum(value)}}}`,
		`  last: {from: some, aggregate: {by: [value], window: {tumbling: 1s}, compute: {n: count()}}}`},
	{"an upstream filter", "last", time.Second, `
  odd: {from: some, filter: value % 2 == 1}
  last: {from: odd, aggregate: {by: [key], window: {tumbling: 1s}, compute: {n: sum(value)}}}`, `
  odd: {from: some, filter: value % 2 == 0}
  last: {from: odd, aggregate: {by: [key], window: {tumbling: 1s}, compute: {n: sum(value)}}}`},
	{"narrower windows", "last", time.Second,
		`  last: {from: some, aggregate: {by: [key], window: {tumbling: 1s}, compute: {n: sum(value)}}}`,
		`  last: {from: some, aggregate: {by: [key], window: {tumbling: 100ms}, compute: {n: sum(value)}}}`},
	{"wider windows", "last", 100 * time.Millisecond,
		`  last: {from: some, aggregate: {by: [key], window: {tumbling: 100ms}, compute: {n: sum(value)}}}`,
		`  last: {from: some, aggregate: {by: [key], window: {tumbling: 1s}, compute: {n: sum(value)}}}`},
	{"a session's function", "last", time.Microsecond,
		`  last: {from: some, aggregate: {by: [key], window: {session: 100ms}, compute: {n: sum(value)}}}`,
		`  last: {from: some, aggregate: {by: [key], window: {session: 100ms}, compute: {n: count()}}}`},
	{"the first of two", "first", time.Second, `
  first: {from: some, aggregate: {by: [key], window: {tumbling: 100ms}, compute: {n: sum(value)}}}
  last: {from: first, aggregate: {by: [key], window: {tumbling: 1s}, compute: {n: max(n)}}}`, `
  first: {from: some, aggregate: {by: [key], window: {tumbling: 100ms}, compute: {n: count()}}}
  last: {from: first, aggregate: {by: [key], window: {tumbling: 1s}, compute: {n: max(n)}}}`},
	{"the second of two", "last", time.Second, `
  first: {from: some, aggregate: {by: [key], window: {tumbling: 100ms}, compute: {n: sum(value)}}}
  last: {from: first, aggregate: {by: [key], window: {tumbling: 1s}, compute: {n: max(n)}}}`, `
  first: {from: some, aggregate: {by: [key], window: {tumbling: 100ms}, compute: {n: sum(value)}}}
  last: {from: first, aggregate: {by: [key], window: {tumbling: 1s}, compute: {n: sum(n)}}}`},
}

// tables are changes of operators that give tables.
var tables = []struct {
	name, rebuild string
	was, is       string
}{
	{"function", "last",
		`  last: {from: some, aggregate: {by: [key], compute: {n: sum(value)}}}`,
		`  last: {from: some, aggregate: {by: [key], compute: {n: count(), m: sum(value)}}}`},
	{"key", "last",
		`  last: {from: some, aggregate: {by: [key], compute: {n: count()}}}`,
		`  last: {from: some, aggregate: {by: [value], compute: {n: count()}}}`},
	{"downstream of windows", "first", `
  first: {from: some, aggregate: {by: [key], window: {tumbling: 100ms}, compute: {n: sum(value)}}}
  last: {from: first, aggregate: {by: [n], compute: {m: count()}}}`, `
  first: {from: some, aggregate: {by: [key], window: {tumbling: 100ms}, compute: {n: count()}}}
  last: {from: first, aggregate: {by: [n], compute: {m: count()}}}`},
}

// TestRebuiltTables: the topic of a table holds what the new version gives that reads
// everything, and no row of the old one besides.
func TestRebuiltTables(t *testing.T) {
	t.Parallel()
	for _, change := range tables[:testseed.Size(1, len(tables))] {
		t.Run(change.name, func(t *testing.T) {
			t.Parallel()
			seed := testseed.Get(t)
			r := rebuiltRun{t: t, rng: rand.New(rand.NewPCG(seed, 0)), cluster: newCluster(t), dir: t.TempDir()}
			partitions := r.prepare()
			r.run("changed", change.was, nil, r.written)
			before := r.table("changed_out")
			r.cutShort(change.is, change.rebuild)
			r.write(partitions)
			r.run("changed", change.is, []string{change.rebuild}, r.written)
			r.run("new", change.is, nil, r.written)
			if got, want := r.table("changed_out"), r.table("new_out"); !maps.Equal(got, want) || len(want) == 0 || maps.Equal(before, want) {
				t.Errorf("seed %d: the table has\n%v, want\n%v; it was\n%v", seed, got, want, before)
			}
		})
	}
}

// table is the last value of each key of a topic.
func (r *rebuiltRun) table(topic string) map[string]string {
	rows := map[string]string{}
	eachRecord(r.t, r.cluster, topic, false, func(key, value string, deleted bool) {
		if rows[key] = value; deleted {
			delete(rows, key)
		}
	})
	return rows
}

// TestRebuiltAgainstTheNewVersion changes a pipeline in the middle of its input, stops the
// rebuild at random moments, and compares: results that had left are those of the old
// version, all others are what the new one gives that reads everything.
func TestRebuiltAgainstTheNewVersion(t *testing.T) {
	t.Parallel()
	for _, change := range changes[:testseed.Size(2, len(changes))] {
		t.Run(change.name, func(t *testing.T) {
			t.Parallel()
			onSeeds(t, 1, 3, func(t *testing.T, rng *rand.Rand) {
				r := rebuiltRun{t: t, rng: rng, cluster: newCluster(t), dir: t.TempDir()}
				r.compare(change.was, change.is, change.rebuild, change.window)
			})
		})
	}
}

type rebuiltRun struct {
	t       *testing.T
	rng     *rand.Rand
	cluster client.Cluster
	dir     string
	at      int64 // event time so far, in ms
	written int64
}

func (r *rebuiltRun) compare(was, is, rebuild string, window time.Duration) {
	partitions := r.prepare()
	written := r.run("changed", was, nil, r.written).Truncate(window) // up to here
	before := readTopic(r.t, r.cluster, "changed_out")

	r.cutShort(is, rebuild)
	r.write(partitions)
	r.run("changed", is, []string{rebuild}, r.written)
	r.run("new", is, nil, r.written)
	states, err := PlanState(r.t.Context(), Options{Graph: r.graph("changed", is), Cluster: r.cluster, State: &StatePolicy{Rebuild: []string{AllOperators}}, Logger: slog.New(slog.DiscardHandler)})
	for _, s := range states {
		if s.Fate != StateKept || s.Why() != "" {
			r.t.Errorf("after the rebuild %s is %s: %s", s.Operator, s.Fate, s.Why())
		}
	}
	if err != nil {
		r.t.Error(err)
	}

	want := before
	for _, row := range readTopic(r.t, r.cluster, "new_out") {
		var result struct {
			End time.Time `json:"window_end"`
		}
		if err := json.Unmarshal([]byte(row), &result); err != nil {
			r.t.Fatal(err)
		}
		if result.End.After(written) {
			want = append(want, row)
		}
	}
	slices.Sort(want)
	if got := readTopic(r.t, r.cluster, "changed_out"); !slices.Equal(got, want) {
		r.t.Errorf("%d results, want %d (%d of the old version up to %v)\ngot  %s\nwant %s", len(got), len(want), len(before), written, missing(got, want), missing(want, got))
	}
	if len(before) == 0 || len(want) == len(before) {
		r.t.Errorf("%d results before the change and %d after it test nothing", len(before), len(want)-len(before))
	}
}

// prepare makes the topics and writes the first half of the input.
func (r *rebuiltRun) prepare() (partitions int) {
	partitions = 1 + r.rng.IntN(3)
	err := client.New(r.cluster, client.Options{}).EnsureTopics(r.t.Context(), client.TopicSpec{Name: "in", Partitions: int32(partitions)},
		client.TopicSpec{Name: "changed_out", Partitions: 1, Configs: noRetention}, client.TopicSpec{Name: "new_out", Partitions: 1, Configs: noRetention})
	if err != nil {
		r.t.Fatal(err)
	}
	r.write(partitions)
	return partitions
}

// cutShort begins a rebuild and stops it at some moment, or not.
func (r *rebuiltRun) cutShort(operators, rebuild string) {
	for range r.rng.IntN(3) {
		ctx, cancel := context.WithTimeout(r.t.Context(), time.Duration(r.rng.IntN(100))*time.Millisecond)
		r.startUntil(ctx, r.graph("changed", operators), []string{rebuild}, func() bool { return false })
		cancel()
	}
}

// missing are the elements of a that b lacks.
func missing(a, b []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(a), func(s string) bool { return slices.Contains(b, s) }), "\n     ")
}

// write adds rows to the input, some of them late.
func (r *rebuiltRun) write(partitions int) {
	p := client.New(r.cluster, client.Options{}).NewProducer(client.ProducerOptions{})
	defer p.Close()
	for range 500 + r.rng.IntN(500) {
		r.at += r.rng.Int64N(20)
		at := 1_767_225_600_000 + r.at - r.rng.Int64N(60)
		if r.rng.IntN(30) == 0 {
			at -= r.rng.Int64N(2000)
		}
		row := fmt.Sprintf(`{"key":"k%d","value":%d,"at":%d}`, r.rng.IntN(3), r.rng.IntN(20), at)
		if err := p.Append("in", int32(r.rng.IntN(partitions)), at, nil, []byte(row)); err != nil {
			r.t.Fatal(err)
		}
		r.written++
	}
	if err := p.Flush(r.t.Context()); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rebuiltRun) graph(name, operators string) *dsl.Graph {
	verbs := &connectors.Registry{}
	if err := errors.Join(verbs.AddSource(topic.SourceSpec), verbs.AddSink(topic.SinkSpec)); err != nil {
		r.t.Fatal(err)
	}
	text := strings.NewReplacer("NAME", name, "BATCH", fmt.Sprint(1+r.rng.IntN(300)), "OPERATORS", operators).Replace(rebuiltPipeline)
	g, err := dsl.Parse("test.yaml", []byte(text), dsl.Catalog{Connectors: verbs})
	if err != nil {
		r.t.Fatal(err)
	}
	return g
}

// run runs a pipeline until it has committed so many rows of the input, and returns its
// watermark.
func (r *rebuiltRun) run(name, operators string, rebuild []string, rows int64) time.Time {
	r.t.Helper()
	return r.startUntil(r.t.Context(), r.graph(name, operators), rebuild, func() bool { return r.committed(name) >= rows }).Watermark
}

func (r *rebuiltRun) startUntil(ctx context.Context, g *dsl.Graph, rebuild []string, done func() bool) Stats {
	r.t.Helper()
	p, err := open(Options{Graph: g, Cluster: r.cluster, StateDir: r.dir + "/" + g.Name, Parallelism: 1 + r.rng.IntN(2), State: &StatePolicy{Rebuild: rebuild}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		r.t.Fatal(err)
	}
	defer p.Close()
	inner, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- p.Run(inner) }()
	testwait.Until(r.t, "pipeline "+g.Name+" to read its input", func() bool { return len(ended) > 0 || done() })
	stop()
	if err := <-ended; err != nil {
		r.t.Fatalf("pipeline %s: %v", g.Name, err)
	}
	return p.Stats()
}

// committed is how much of the input a pipeline's group has committed.
func (r *rebuiltRun) committed(group string) int64 {
	at, err := client.New(r.cluster, client.Options{}).FetchOffsets(r.t.Context(), group, true)
	if err != nil {
		return 0
	}
	n := int64(0)
	for tp, c := range at {
		if tp.Topic == "in" {
			n += c.Offset
		}
	}
	return n
}
