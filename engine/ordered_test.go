package engine

import (
	"cmp"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	_ "github.com/millrace/millrace/operators/builtin"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

// TestRowsInOrderAcrossRuns gives dedup, which holds rows back, input that grows from run
// to run, with failures between. Every row that passes when all are there at once comes
// out once, held over the end of a run or not, and no other row does.
func TestRowsInOrderAcrossRuns(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	spec, _ := operators.Default.Lookup("dedup")
	plan := operatortest.Case{Spec: spec, Schema: memSchema, Config: operatortest.Config{"by": "key", "within": "3ms", "lateness": "2ms"}}.Plan(t)
	for range testseed.Size(2, 6) {
		whole := make([][]memRow, 1+rng.IntN(3))
		for i := range whole {
			for n := range 300 {
				whole[i] = append(whole[i], memRow{fmt.Sprint("k", rng.IntN(4)), int64(1000*i + n), 10_000 + int64(n)*50 - rng.Int64N(400)})
			}
		}
		cluster, dir, attempts := newCluster(t), t.TempDir(), 1+rng.IntN(4)
		for attempt := range attempts {
			src := grownSource(rng, closedAt(100_000, whole...), attempt, attempts)
			p, err := open(Options{Graph: orderedGraph(src, plan), Cluster: cluster, StateDir: dir, Parallelism: 1 + rng.IntN(3), Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			if err := p.Run(t.Context()); err != nil {
				t.Errorf("run %d of %d: %v", attempt+1, attempts, err)
			}
			p.Close()
		}
		got := readTopic(t, cluster, "out")
		for i, row := range got {
			got[i] = strings.Join(strings.Fields(row)[:2], " ") // without the time
			if i > 0 && got[i-1] == row {
				t.Errorf("%s came twice", row)
			}
		}
		want := passing(whole, 3000)
		for _, row := range want {
			if _, ok := slices.BinarySearch(got, row); !ok {
				t.Errorf("%s is missing", row)
			}
		}
		if len(got) > len(want) {
			t.Errorf("%d rows passed in %d runs, want %d", len(got), attempts, len(want))
		}
	}
}

// TestPairsAcrossRuns joins rows of one run with those of the next.
func TestPairsAcrossRuns(t *testing.T) {
	t.Parallel()
	const pairs = tableSource + `
  odd: {from: mem, filter: value % 2 == 1}
  even: {from: mem, filter: value % 2 == 0}
  joined: {from: {left: odd, right: even}, join: {on: key, within: 1ms, prefix: even_}}
  slim: {from: joined, map: {odd: value, even: even_value}}
sinks:
  out: {from: slim, topic: out}
`
	rows, want := []memRow{}, []string{}
	for n := range int64(200) {
		rows = append(rows, memRow{fmt.Sprint("k", n%3), n, 10_000 + 100*n})
		for _, o := range []int64{n - 3, n - 9} { // of those with its key, the odd ones if it is even
			if o >= 0 {
				want = append(want, fmt.Sprintf(`{"odd":%d,"even":%d}`, n*(n%2)+o*(o%2), n*(1-n%2)+o*(1-o%2)))
			}
		}
	}
	cluster, dir := newCluster(t), t.TempDir()
	for run := range 4 {
		src := &memSource{step: 7, splits: [][]memRow{rows[:50*(run+1)]}}
		p, err := open(Options{Graph: parseOver(t, pairs, src), Cluster: cluster, StateDir: dir, Parallelism: 2, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Run(t.Context()); err != nil {
			t.Error(err)
		}
		p.Close()
	}
	slices.Sort(want)
	if got := joinedRows(t, cluster); !slices.Equal(got, want) {
		t.Errorf("%d pairs, want %d\n%v\n%v", len(got), len(want), got, want)
	}
}

// passing is the rows that have no equal one within a time before them, as text.
func passing(splits [][]memRow, within int64) (want []string) {
	type at struct {
		memRow
		split, row int
	}
	var all []at
	for s, rows := range splits {
		for i, r := range rows {
			all = append(all, at{r, s, i})
		}
	}
	slices.SortFunc(all, func(a, b at) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.split, b.split), cmp.Compare(a.row, b.row))
	})
	last := map[string]int64{}
	for _, r := range all {
		if was, ok := last[r.key]; !ok || r.at-was >= within {
			last[r.key] = r.at
			want = append(want, fmt.Sprint(r.key, " ", r.value))
		}
	}
	slices.Sort(want)
	return want
}

// orderedGraph is mem -> the operator -> topic "out".
func orderedGraph(src *memSource, ordered *operators.Plan) *dsl.Graph {
	mem := &dsl.Node{Name: "mem", Kind: dsl.Source, Verb: "mem", Schema: memSchema, HasEventTime: true,
		Ports: map[string]*columnar.Schema{plan.ErrorsPort: dsl.ErrorSchema}, EventTime: &dsl.EventTime{Field: "at"},
		Source: &connectors.SourcePlan{Schema: memSchema, Bounded: true, Rereads: true, New: func(connectors.Env, []string) (connectors.Source, error) { return src, nil }}}
	op := &dsl.Node{Name: "op", Kind: dsl.Operator, Verb: "op", Schema: ordered.Output, HasEventTime: true, DecidesLate: true,
		Inputs: [][]dsl.Edge{{{From: mem}}}, LatePorts: [][]string{{plan.LatePort}}, Ports: map[string]*columnar.Schema{plan.LatePort: memSchema, plan.ErrorsPort: dsl.ErrorSchema}, Op: ordered}
	out := &dsl.Node{Name: "out", Kind: dsl.Sink, Verb: "text", Schema: ordered.Output, Inputs: [][]dsl.Edge{{{From: op}}},
		Sink: &connectors.SinkPlan{Topic: "out", Log: func(connectors.Env) (connectors.LogSink, error) { return textSink{"out"}, nil }}}
	return &dsl.Graph{Name: "ordered", Options: dsl.Options{StatePartitions: 8, EpochMax: 5 * time.Millisecond, Checkpoint: 50 * time.Millisecond, StateMemory: 64 << 20},
		Nodes: []*dsl.Node{mem, op, out}}
}
