package engine

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// memJob runs a pipeline in YAML whose source verbs are named after its memSources, and whose
// sink verb is `keep`.
type memJob struct {
	t       *testing.T
	yaml    string
	sources map[string]*memSource
	cluster client.Cluster
	dir     string
	log     bytes.Buffer
}

func newMemJob(t *testing.T, yaml string, sources map[string]*memSource) *memJob {
	return &memJob{t: t, yaml: "pipeline: job\n" + yaml, sources: sources, cluster: newCluster(t), dir: t.TempDir()}
}

// run returns the sorted new rows of each sink. If rows is not 0, it stops when `out` has as many.
func (j *memJob) run(rows int) map[string][]string {
	j.t.Helper()
	ctx, stop := context.WithCancel(testwait.Context(j.t))
	defer stop()
	verbs, sinks := &connectors.Registry{}, map[string]*collector{}
	must := func(err error) {
		j.t.Helper()
		if err != nil {
			j.t.Fatal(err)
		}
	}
	for name, src := range j.sources {
		src.name = name
		must(verbs.AddSource(&connectors.SourceSpec{Name: name, Plan: func(connectors.SourceInput) (*connectors.SourcePlan, error) {
			return &connectors.SourcePlan{Schema: memSchema, Bounded: !src.open, Rereads: true,
				New: func(connectors.Env, []string) (connectors.Source, error) { return src, nil }}, nil
		}}))
	}
	must(verbs.AddSink(&connectors.SinkSpec{Name: "keep", Plan: func(in connectors.SinkInput) (*connectors.SinkPlan, error) {
		c := &collector{onCommit: func(n int) {
			if in.Name == "out" && rows > 0 && n >= rows {
				stop()
			}
		}}
		sinks[in.Name] = c
		return &connectors.SinkPlan{AfterCommit: func(connectors.Env) (connectors.AfterCommitSink, error) { return c, nil }}, nil
	}}))
	g, err := dsl.Parse("job.yaml", []byte(j.yaml), dsl.Catalog{Connectors: verbs})
	must(err)
	p, err := open(Options{Graph: g, Cluster: j.cluster, StateDir: j.dir, Parallelism: 2, Logger: slog.New(slog.NewTextHandler(&j.log, nil))})
	must(err)
	defer p.Close()
	must(p.Run(ctx))
	got := map[string][]string{}
	for name, c := range sinks {
		got[name] = c.sorted()
	}
	return got
}

func (j *memJob) want(got []string, want ...string) {
	j.t.Helper()
	want = slices.Sorted(slices.Values(want))
	if !slices.Equal(got, want) {
		j.t.Errorf("got %d rows, want %d:\n%.600s\n%.600s", len(got), len(want), fmt.Sprintf("%q", got), fmt.Sprintf("%q", want))
	}
}

// memRows returns rows with the values from to to-1, spread over the keys k0 to k9, a second apart.
func memRows(from, to int) (rows []memRow) {
	for n := from; n < to; n++ {
		rows = append(rows, memRow{fmt.Sprint("k", n%10), int64(n), int64(n) * 1_000_000})
	}
	return rows
}

// lookedUp returns "VALUE N" for each of the values.
func lookedUp(from, to, n int) (rows []string) {
	for value := from; value < to; value++ {
		rows = append(rows, fmt.Sprint(value, " ", n))
	}
	return rows
}

const countedUsers = `
sources:
  clicks: {clicks: {}, event_time: {field: at, out_of_order: 0s}}
  users: {users: {}, event_time: {field: at, out_of_order: 0s}}
operators:
  once: {from: users, %s}
  counts: {from: once, aggregate: {by: [key], compute: {n: count()}}}
  joined: {from: {left: %s, right: counts}, join: {on: key, lookup: true}}
  short: {from: joined, map: {value: value, n: n}}
sinks:
  out: {from: short, keep: {}}
`

// TestStreamWaitsForComputedTable: the table was empty during the first epoch, so a small input
// gave no rows, and after a restart the stream met the table's old rows.
func TestStreamWaitsForComputedTable(t *testing.T) {
	t.Parallel()
	for _, open := range []bool{false, true} {
		clicks, users := &memSource{step: 50, open: open}, &memSource{step: 3, open: open}
		j := newMemJob(t, fmt.Sprintf(countedUsers, "filter: true", "clicks"), map[string]*memSource{"clicks": clicks, "users": users})
		for run := 1; run <= 2; run++ {
			clicks.splits, users.splits = [][]memRow{memRows(0, 100*run)}, [][]memRow{memRows(0, 200*run), memRows(0, 10)}
			var read atomic.Int64
			users.gate = func(split, row int) error {
				if split == 0 {
					read.Store(int64(row + users.step))
				}
				return nil
			}
			clicks.gate = func(int, int) error {
				if read.Load() < int64(200*run) {
					t.Error("the stream was not paused")
				}
				return nil
			}
			stopAt := 0
			if open {
				stopAt = 100
			}
			j.want(j.run(stopAt)["out"], lookedUp(100*run-100, 100*run, 20*run+1)...)
		}
	}
}

// TestStreamThatCannotPause covers tables that would never load if the stream waited in its source.
func TestStreamThatCannotPause(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ before, stream string }{
		"it feeds the table":               {"filter: true", "users"},
		"the table awaits the end of time": {"dedup: {by: [value], within: 1h, lateness: 1h}", "clicks"},
	} {
		t.Run(name, func(t *testing.T) {
			rows := [][]memRow{memRows(0, 300)}
			// Only a table gets the results that wait for the end of time.
			file := strings.NewReplacer("sinks:", "  kept: {from: short, table: value}\nsinks:", "out: {from: short", "out: {from: kept").Replace(countedUsers)
			j := newMemJob(t, fmt.Sprintf(file, test.before, test.stream), map[string]*memSource{"clicks": {step: 7, splits: rows}, "users": {step: 7, splits: rows}})
			want := lookedUp(0, 300, 30)
			for i := range want {
				want[i] = "set " + want[i]
			}
			j.want(j.run(0)["out"], want...)
			j.want(j.run(0)["out"])
		})
	}
}

// TestLookupWaitsBeyondItsMemory: the join stopped waiting at half of the budget, and rows got an old match.
func TestLookupWaitsBeyondItsMemory(t *testing.T) {
	t.Parallel()
	const rows = 30_000
	yaml := fmt.Sprintf(countedUsers, "filter: true", "users") + "options: {state_memory: 1MiB}"
	j := newMemJob(t, yaml, map[string]*memSource{"clicks": {splits: [][]memRow{nil}}, "users": {step: 1000, splits: [][]memRow{memRows(0, rows)}}})
	j.want(j.run(0)["out"], lookedUp(0, rows, rows/10)...)
}

// TestLookupLeavesLatenessToTheWindow: the join dropped every row that was out of order. Rows
// wait in the join's state here, because the source feeds both sides.
func TestLookupLeavesLatenessToTheWindow(t *testing.T) {
	t.Parallel()
	const minute = 60_000_000
	rows := []memRow{{"a", 1, 10 * minute}, {"a", 2, 70 * minute}, {"a", 4, 20 * minute}, {"a", 8, 100 * minute}, {"a", 16, 30 * minute}, {"a", 0, 200 * minute}}
	j := newMemJob(t, `
sources:
  clicks: {clicks: {}, event_time: {field: at, out_of_order: 0s}}
operators:
  counts: {from: clicks, aggregate: {by: [key], compute: {n: count()}}}
  joined: {from: {left: clicks, right: counts}, join: {on: key}}
  hours: {from: joined, aggregate: {window: {tumbling: 1h, lateness: 30m}, compute: {total: sum(value)}}}
  totals: {from: hours, map: {total: total}}
  values: {from: hours.late, map: {value: value}}
sinks:
  out: {from: totals, keep: {}}
  late: {from: values, keep: {}}
`, map[string]*memSource{"clicks": {step: 2, splits: [][]memRow{rows}}})
	got := j.run(0)
	j.want(got["out"], "5", "10")
	j.want(got["late"], "16")
}

// TestEqualTimesKeepTheirOrder: behind these verbs, first and last chose by value.
func TestEqualTimesKeepTheirOrder(t *testing.T) {
	t.Parallel()
	for _, verb := range []string{
		"{from: clicks, dedup: {by: [value], within: 1h}}",
		"{from: clicks, dedup: {by: [value], within: 1h, emit: on_arrival}}",
		"{from: clicks, aggregate: {by: [key], window: {last: 1h}, compute: {n: count()}}}",
		"{from: clicks, top: {by: [key], rows: 5, order: [value], window: {tumbling: 1m}}}",
		"{from: {left: clicks, right: users}, join: {on: key, keep: left, prefix: user_}}",
		"{from: {left: clicks, right: counts}, join: {on: key, keep: left}}",
	} {
		j := newMemJob(t, `
sources:
  clicks: {clicks: {}, event_time: {field: at, out_of_order: 0s}}
  users: {users: {}, event_time: at, table: key}
operators:
  counts: {from: clicks, aggregate: {by: [key], compute: {clicks: count()}}}
  step: `+verb+`
  ends: {from: step, aggregate: {window: {tumbling: 1h}, compute: {first: first(value), last: last(value), all: collect(value)}}}
  short: {from: ends, drop: [window_start, window_end]}
sinks:
  out: {from: short, keep: {}}
`, map[string]*memSource{
			"clicks": {step: 2, splits: closedAt(5*time.Hour.Microseconds(), []memRow{{"a", 5, 7}, {"b", 9, 7}, {"a", 1, 7}}, []memRow{{"c", 8, 7}, {"b", 3, 7}})},
			"users":  {step: 2, splits: closedAt(6*time.Hour.Microseconds(), []memRow{{"a", 0, 0}})},
		})
		if got := j.run(0)["out"]; len(got) != 1 || strings.Map(keepDigits, got[0]) != "5359183" {
			t.Errorf("%s: got %q, want 5, 3 and the list 5, 9, 1, 8, 3", verb, got)
		}
	}
}

func keepDigits(r rune) rune {
	if r < '0' || r > '9' {
		return -1
	}
	return r
}

// TestLatestRowBehindLookup: as without the join, the newest row wins, or without event time a partition's last.
func TestLatestRowBehindLookup(t *testing.T) {
	t.Parallel()
	const second = 1_000_000
	for eventTime, want := range map[string]string{"": "set 1 3", ", event_time: {field: at, out_of_order: 1m}": "set 1 5"} {
		j := newMemJob(t, `
sources:
  scans: {scans: {}`+eventTime+`}
  depots: {depots: {}, table: key}
operators:
  known: {from: depots, aggregate: {by: [key], compute: {n: count()}}}
  named: {from: {left: scans, right: known}, join: {on: key}}
  latest: {from: named, table: n}
  values: {from: latest, map: {n: n, value: value}}
sinks:
  out: {from: values, keep: {}}
`, map[string]*memSource{
			"scans":  {step: 10, splits: [][]memRow{{{"k1", 5, 50 * second}, {"k2", 9, 40 * second}, {"k3", 7, 30 * second}, {"k4", 3, 20 * second}}}},
			"depots": {step: 10, splits: [][]memRow{memRows(0, 10)}},
		})
		got := j.run(0)["out"]
		if !slices.Contains(got, want) {
			t.Errorf("%q: the table's changes are %q, want %q", eventTime, got, want)
		}
	}
}
