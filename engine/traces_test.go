package engine

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/operators"
)

const tracedSchema = `schema: {k: string, n: int64, at: timestamp(s)}, event_time: {field: at, out_of_order: 5s, on_silence: advance}`

// tracedRuns holds the input of two runs. In the expected output, "a3" stands for a record with the
// key a and the trace 3, and "a-" for one without a trace. A row's trace is its n.
var tracedRuns = [][]tracedRecord{{
	{"a", 1, 103, traceparent(1)},
	{"a", 2, 101, traceparent(2)}, // arrives later, happened earlier
	{"b", 3, 102, "00-malformed"},
	{"c", 4, 104, traceparent(4)},
}, {
	{"a", 5, 111, ""},
	{"c", 6, 112, traceparent(6)},
	{"d", 7, 10, traceparent(7)}, // late
	{`"`, 8, 0, traceparent(8)},  // not JSON
	{"z", 9, 1000, ""},           // closes all windows
}}

// tracedNodes are operators, each with a topic sink, or sinks alone.
var tracedNodes = []struct{ name, operator, sink, want string }{
	{name: "filtered", operator: "from: in, filter: n % 2 == 0", want: "a2 c4 c6"},
	{name: "mapped", operator: "from: in, map: {k: lower(k), x: 10 % (n - 4)}", want: "a- a1 a2 b- c6 d7"},
	{name: "parts", operator: "from: in, split: {small: n < 3}", sink: "from: parts.small", want: "a1 a2"},
	{name: "once", operator: "from: in, dedup: {by: k, within: 1m}", want: "a2 b- c4"},
	{name: "best", operator: "from: in, top: {rows: 1, by: k, order: n, window: {tumbling: 1m}}", want: "a1 b- c4"},
	{name: "trailing", operator: "from: in, aggregate: {by: k, window: {last: 1m}, compute: {c: count()}}", want: "a- a1 a2 b- c4 c6"},

	{name: "tumbling", operator: "from: in, aggregate: {by: k, window: {tumbling: 10s}, compute: {all: collect(n)}}", want: "a- a1 b- c4 c6"},
	{name: "unnested", operator: "from: tumbling, unnest: all", want: "a- a1 a1 b- c4 c6"},
	{name: "hopping", operator: "from: in, aggregate: {by: k, window: {hopping: {size: 30s, slide: 10s}}, compute: {c: count()}}", want: "a- a1 a1 a1 b- b- b- c4 c6 c6 c6"},
	{name: "cumulative", operator: "from: in, aggregate: {by: k, window: {cumulative: {size: 20s, step: 10s}}, compute: {c: count()}}", want: "a1 a1 b- b- c4 c6"},
	{name: "sessions", operator: "from: in, aggregate: {by: k, window: {session: 10s}, compute: {c: count()}}", want: "a1 b- c6"},
	{name: "filled", operator: "from: in, aggregate: {by: k, window: {tumbling: 20s}, fill: {for: 20s}, compute: {c: count()}}", want: "a- a1 b- b- c- c6"},
	{name: "early", operator: "from: in, aggregate: {by: k, window: {tumbling: 20s}, emit: on_change, compute: {c: count()}}", want: "a1 a1 b- b- c4 c6"},
	{name: "early_sessions", operator: "from: in, aggregate: {by: k, window: {session: 10s}, emit: on_change, compute: {c: count()}}", want: "a1 a1 b- b- c4 c6"},

	{name: "odd", operator: "from: in, filter: n % 2 == 1 || n == 6", want: "a- a1 b- c6 d7"},
	{name: "pairs", operator: "from: {left: filtered, right: odd}, join: {on: k, within: 1m, prefix: r_}", want: "a1 a2 c6 c6"},
	{name: "unmatched", operator: "from: {left: filtered, right: odd}, join: {on: k, within: 1s, keep: left, prefix: r_}", want: "a2 c4 c6"},

	{name: "latest", operator: "from: in, table: {key: k, order: -n}", want: "a1 b- c4 d7"},
	{name: "deleted", operator: "from: in, table: {key: k, delete: n == 6}", want: "a- a1 b- c4 d7 tombstone6"},
	{name: "totals", operator: "from: in, aggregate: {by: k, compute: {c: count()}}", want: "a- a1 b- c4 c6 d7"},
	{name: "ranking", operator: "from: latest, top: {rows: 1, by: k, order: n}", want: "a1 b- c4 d7"},
	{name: "rekeyed", operator: "from: latest, table: n", want: "a1 b- c4 d7"},
	{name: "tables", operator: "from: {left: latest, right: totals}, join: {on: k}", want: "a- a1 b- c4 c6 d7"},
	{name: "gathered", operator: "from: {left: rekeyed, right: totals}, join: {on: k}", want: "a- a1 b- c4 c6 d7"},
	{name: "lookup", operator: "from: {left: in, right: totals}, join: {on: k, lookup: true, keep: left}", want: "a- a1 a2 b- c4 c6 d7"},

	{name: "custom", operator: "from: in, per_row: {}", want: "a- a1 a2 b- c4 c6 d7"},
	{name: "older", operator: "from: filtered, unaware: {}", want: "a- c- c-"},
	{name: "too_late", sink: "from: tumbling.late", want: "d7"},
	{name: "failed", sink: "from: errors", want: "4 " + strings.Repeat("7 ", 11) + "8"}, // 7 is late at each operator whose .late has no reader
	{name: "bare", sink: "from: filtered, topic: {name: bare, headers: {traceparent: string(nil)}}", want: "a- c- c-"},
	{name: "own", sink: `from: filtered, topic: {name: own, headers: {TraceParent: 'n == 2 ? "mine" : nil'}}`, want: "a[TraceParent:mine] c- c-"},
}

// The second run restores its state from the changelog, so contexts must have been stored there.
func TestTracesReachTheSinks(t *testing.T) {
	t.Parallel()
	cluster, g := newCluster(t), tracedGraph(t)
	c := client.New(cluster, client.Options{})
	topics := []client.TopicSpec{{Name: "in", Partitions: 1}}
	for _, n := range tracedNodes {
		topics = append(topics, client.TopicSpec{Name: n.name, Partitions: 1, Configs: noRetention})
	}
	if err := c.CreateTopics(t.Context(), topics...); err != nil {
		t.Fatal(err)
	}
	for _, records := range tracedRuns {
		produceTraced(t, c, records)
		if err := runUntilRead(t, Options{Graph: g, Cluster: cluster}, len(records)); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range tracedNodes {
		if got := tracesIn(t, c, n.name); got != n.want {
			t.Errorf("%s wrote %q, want %q", n.name, got, n.want)
		}
	}
}

// A record that stopped the pipeline left no span: its task never reached the barrier.
func TestFatalRecordHasASpan(t *testing.T) {
	t.Parallel()
	cluster, spans := newCluster(t), tracetest.NewSpanRecorder()
	c := client.New(cluster, client.Options{})
	if err := c.CreateTopics(t.Context(), client.TopicSpec{Name: "in", Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	produceTraced(t, c, []tracedRecord{{key: `"`, parent: traceparent(1)}})
	g, err := dsl.Parse("test.yaml", []byte("{pipeline: p, sources: {in: {topic: in, "+tracedSchema+"}}, sinks: {out: {from: in, topic: out}}}"), dsl.Catalog{})
	if err != nil {
		t.Fatal(err)
	}
	provider := sdk.NewTracerProvider(sdk.WithSpanProcessor(spans), sdk.WithSampler(sdk.ParentBased(sdk.NeverSample())))
	if runUntilRead(t, Options{Graph: g, Cluster: cluster, TracerProvider: provider}, 1) == nil {
		t.Fatal("the record did not stop the pipeline")
	}
	if got := spans.Ended(); len(got) != 1 || got[0].Name() != "fail in" || got[0].Status().Description != "a row failed at in" {
		t.Errorf("got %+v", tracetest.SpanStubsFromReadOnlySpans(got))
	}
}

// Where only the broker knew a topic's limit, a row that fitted without its trace failed: the
// engine took the shorter record for the one that had been rejected.
func TestRejectedTraceKeepsItsRow(t *testing.T) {
	t.Parallel()
	cluster := newCluster(t)
	c := client.New(cluster, client.Options{})
	small := client.TopicSpec{Name: "out", Partitions: 1, Configs: map[string]string{"max.message.bytes": "150"}}
	if err := c.CreateTopics(t.Context(), client.TopicSpec{Name: "in", Partitions: 1}, small); err != nil {
		t.Fatal(err)
	}
	produceTraced(t, c, []tracedRecord{{"a", 1, 100, traceparent(1)}, {strings.Repeat("b", 70), 2, 100, traceparent(2)}})
	g, err := dsl.Parse("test.yaml", []byte("{pipeline: p, on_error: drop, sources: {in: {topic: in, "+tracedSchema+"}}, sinks: {out: {from: in, topic: out}}}"), dsl.Catalog{})
	if err != nil {
		t.Fatal(err)
	}
	if err := runUntilRead(t, Options{Graph: g, Cluster: privateConfigs{cluster}}, 2); err != nil {
		t.Fatal(err)
	}
	if got := tracesIn(t, c, "out"); got != "a-" {
		t.Errorf("wrote %q, want the short row without its trace", got)
	}
}

// privateConfigs is a log that denies describe_configs on the topic out.
type privateConfigs struct{ client.Cluster }

func (p privateConfigs) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := p.Cluster.Request(ctx, req)
	if described, ok := resp.(*kmsg.DescribeConfigsResponse); ok {
		for i := range described.Resources {
			if r := &described.Resources[i]; r.ResourceName == "out" {
				r.ErrorCode, r.Configs = kerr.TopicAuthorizationFailed.Code, nil
			}
		}
	}
	return resp, err
}

func tracedGraph(t *testing.T) *dsl.Graph {
	t.Helper()
	var ops, sinks strings.Builder
	for _, n := range tracedNodes {
		if n.operator != "" {
			fmt.Fprintf(&ops, "  %s: {%s}\n", n.name, n.operator)
		}
		if n.sink == "" {
			n.sink = "from: " + n.name
		}
		if !strings.Contains(n.sink, "topic:") {
			n.sink += ", topic: " + n.name
		}
		fmt.Fprintf(&sinks, "  %s: {%s}\n", n.name, n.sink)
	}
	text := fmt.Sprintf("pipeline: traced\noptions: {state_partitions: 2, epoch_max: 30s}\nsources:\n  in: {topic: in, %s}\noperators:\n%ssinks:\n%s", tracedSchema, &ops, &sinks)
	g, err := dsl.Parse("test.yaml", []byte(text), dsl.Catalog{Operators: tracedVerbs(t)})
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// tracedVerbs returns the built-in operators and two custom ones that pass rows on.
func tracedVerbs(t *testing.T) *operators.Registry {
	t.Helper()
	perRow := operators.PerRow(operators.RowSpec{Name: "per_row", Summary: "Passes rows on.", Plan: func(*operators.RowPlan) operators.RowFunc {
		return func(*operators.Row) error { return nil }
	}})
	unaware := *perRow
	unaware.Name, unaware.Plan = "unaware", func(in operators.PlanInput) (*operators.Plan, error) {
		plan, err := perRow.Plan(in)
		plan.KeepsTraces = false
		return plan, err
	}
	verbs := &operators.Registry{}
	for _, s := range append(operators.Default.List(), perRow, &unaware) {
		if err := verbs.Add(s); err != nil {
			t.Fatal(err)
		}
	}
	return verbs
}

type tracedRecord struct {
	key    string
	n, at  int
	parent string
}

func traceparent(n int) string { return fmt.Sprintf("00-%032d-%016d-01", n, n) }

func produceTraced(t *testing.T, c *client.Client, records []tracedRecord) {
	t.Helper()
	p := c.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for _, r := range records {
		var headers []client.Header
		if r.parent != "" {
			headers = []client.Header{{Key: []byte("tracestate"), Value: fmt.Appendf(nil, "n=%d", r.n)}, {Key: []byte("traceparent"), Value: []byte(r.parent)}}
		}
		value := fmt.Appendf(nil, `{"k":"%s","n":%d,"at":%d}`, r.key, r.n, r.at)
		if err := p.Append("in", 0, time.Now().UnixMilli(), nil, value, headers...); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// runUntilRead runs a pipeline in a new state directory until it has committed that many rows.
func runUntilRead(t *testing.T, o Options, rows int) error {
	t.Helper()
	o.StateDir, o.FS, o.Parallelism, o.Logger = "/state", vfstest.NewMem(), 2, slog.New(slog.DiscardHandler)
	p, err := open(o)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	return runUntil(t, p, func(s Stats) bool { return s.RowsIn >= int64(rows) })
}

// tracesIn describes a topic's records, except those of the key z; see tracedRuns.
func tracesIn(t *testing.T, c *client.Client, topic string) string {
	t.Helper()
	f := c.NewFetcher(client.FetcherOptions{Isolation: client.ReadCommitted})
	defer f.Close()
	var all []string
	for cursor := f.Open(client.TopicPartition{Topic: topic}, 0); ; {
		got, err := cursor.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var records client.Records
		for records.Reset(got); records.Next(); {
			var row struct{ K string }
			if json.Unmarshal(records.Value, &row) != nil {
				row.K = "tombstone"
			}
			var headers []string
			for h := records.Headers(); h.Next(); {
				if !strings.HasPrefix(string(h.Key), "millrace-") {
					headers = append(headers, fmt.Sprintf("%s:%s", h.Key, h.Value))
				}
			}
			if row.K != "z" {
				all = append(all, row.K+shortHeaders(headers))
			}
		}
		if cursor.AtEnd() {
			slices.Sort(all)
			return strings.Join(all, " ")
		}
	}
}

func shortHeaders(headers []string) string {
	if headers == nil {
		return "-"
	}
	for n := range 10 {
		if slices.Equal(headers, []string{"traceparent:" + traceparent(n), fmt.Sprint("tracestate:n=", n)}) {
			return fmt.Sprint(n)
		}
	}
	return fmt.Sprint(headers)
}
