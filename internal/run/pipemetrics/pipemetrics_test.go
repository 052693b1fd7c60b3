package pipemetrics

import (
	"context"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	"github.com/prometheus/common/expfmt"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/operators"
)

var update = flag.Bool("update", false, "rewrite testdata and the table in the manual")

// worker has the statistics of its shards. Those of shard 0 stand for the whole.
type worker map[int]engine.Stats

func (w worker) Stats() engine.Stats              { return w[0] }
func (w worker) ShardStats() map[int]engine.Stats { return w }

func (w worker) Overview(context.Context) (engine.Overview, error) {
	return engine.Overview{EmptyTopics: []engine.EmptyTopic{{Source: "in", Topic: "misspelt"}}}, nil
}

func TestShardLabel(t *testing.T) {
	g := &dsl.Graph{Name: "p", Nodes: []*dsl.Node{{}}, Options: dsl.Options{Workers: 4}}
	reading := func(rows int64) engine.Stats {
		return engine.Stats{Status: engine.StatusRunning, Epoch: 9, Nodes: []engine.NodeStats{{Name: "in", Kind: dsl.Source, In: rows}}}
	}
	r := prometheus.NewPedanticRegistry()
	r.MustRegister(New(g, worker{0: reading(5), 3: reading(7)}))
	got, err := r.Gather()
	var text strings.Builder
	for _, f := range got {
		_, _ = expfmt.MetricFamilyToText(&text, f)
	}
	for _, want := range []string{
		`rows_in_total{kind="source",node="in",pipeline="p",shard="0"} 5`, `rows_in_total{kind="source",node="in",pipeline="p",shard="3"} 7`,
		`commit_duration_seconds_count{pipeline="p",shard="3"} 0`, `_epoch{pipeline="p"} 9`, `_status{pipeline="p",status="running"} 1`,
	} {
		if err != nil || !strings.Contains(text.String(), want) {
			t.Fatalf("no %s (%v):\n%s", want, err, &text)
		}
	}
}

func TestScrape(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const s = time.Second
		g := &dsl.Graph{Name: "p", Nodes: []*dsl.Node{{}, {Op: &operators.Plan{Key: [][]string{{}}}}, {MaxAge: s}}}
		epochs := engine.Histogram{Count: 6, Sum: 7 * s}
		epochs.Buckets = slices.Grow(epochs.Buckets, 1)[:1]
		epochs.Buckets[0].UpTo, epochs.Buckets[0].Count = s, 5
		stats := engine.Stats{
			Status: engine.StatusRunning, Epoch: 1, Aborts: 2, RowsIn: 3, LastCommit: time.UnixMilli(4500), Restored: 10, ToRestore: 50,
			EpochDurations:  epochs,
			CommitDurations: engine.Histogram{Count: 6, Sum: s},
			Counters:        map[string]map[string]int64{"in": {"skipped": 32}},
			Delays:          []engine.Delay{{Source: "in", For: 35 * s, Stalled: true}},
			Suspended:       []engine.SuspendedTable{{Node: "in", Table: "public.logs"}, {Node: "sums", Table: "public.logs"}},
			Nodes: []engine.NodeStats{
				{Name: "in", Kind: dsl.Source, In: 10, Out: 11, BytesIn: 12, BytesOut: 13, Errors: 14, Lag: engine.Lag{Known: true, Rows: 15, Time: 16 * s}, Watermark: time.Now().Add(-17 * s)},
				{Name: "sums", Kind: dsl.Operator, Late: 20, Tasks: 21, Busy: 22 * s, Idle: 23 * s, Backpressured: 24 * s, StateBytes: 25, StateKeys: 26,
					StateDiskBytes: 27, StateKeysOnDisk: 8, StateMisses: 28, StateEvictions: 29, StateStalled: 9 * s},
				{Name: "sums", Kind: dsl.Sink, In: 30, TooOld: 34, Remote: engine.Remote{Reported: true, Outage: "down", BacklogBytes: 31, SnapshotRows: 8, SnapshotTotal: 40, RewrittenBytes: 33}},
			},
		}
		r := prometheus.NewPedanticRegistry()
		r.MustRegister(New(g, worker{0: stats}))
		got, err := r.Gather()
		if err != nil || len(got) != len(families) {
			t.Fatalf("gathered %d of %d metrics: %v", len(got), len(families), err)
		}
		if problems, err := promlint.NewWithMetricFamilies(got).Lint(); err != nil || len(problems) > 0 {
			t.Error(problems, err)
		}
		var text strings.Builder
		for _, f := range got {
			f.Help = nil
			if _, err := expfmt.MetricFamilyToText(&text, f); err != nil {
				t.Fatal(err)
			}
		}
		compare(t, "testdata/scrape.txt", text.String())
	})
}

func TestManualIsCurrent(t *testing.T) {
	const path = "../../../docs/reference/metrics.md"
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	at := regexp.MustCompile(`(?s)<!-- pipeline metrics.*?\n(.*?)<!-- end`).FindSubmatchIndex(page)
	if at == nil {
		t.Fatalf("%s has lost the marks around its table", path)
	}
	var table strings.Builder
	table.WriteString("| metric | what it is |\n|---|---|\n")
	for _, f := range families {
		help := f.help // the linter of the scrape checks that counters, and only they, end in _total
		if fmt.Sprint(f.kind) == "histogram" {
			help = "Histogram. " + help
		}
		fmt.Fprintf(&table, "| `%s{%s}` | %s |\n", f.name, strings.Join(f.labels, ","), help)
	}
	compare(t, path, string(page[:at[2]])+table.String()+string(page[at[3]:]))
}

func compare(t *testing.T, path, want string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("%s is not current (%v): go test ./internal/run/pipemetrics -update", path, err)
	}
}
