package engine

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	_ "github.com/millrace/millrace/operators/builtin"
	"github.com/millrace/millrace/operators/columnar"
)

const asOfPipeline = `
pipeline: asof
sources:
  mem: {mem: {}, event_time: {field: at, out_of_order: 1s}}
  users: {users: {}, event_time: {field: at, out_of_order: 0s, idle: 1s}, table: {key: key%s}}
operators:
  joined: {from: {left: mem, right: users}, join: {on: key, keep: left, prefix: user_}}
  short: {from: joined, map: {key: key, value: value, user: user_value}}
sinks:
  out: {from: short, topic: out}
`

// What the table of asOfPipeline states.
const (
	onlyDated   = ""
	fullHistory = ", history: true"
	noHistory   = ", history: false"
)

func parseAsOf(t *testing.T, history string, mem, users *memSource) *dsl.Graph {
	t.Helper()
	verbs := &connectors.Registry{}
	for name, src := range map[string]*memSource{"mem": mem, "users": users} {
		src.name = name
		err := verbs.AddSource(&connectors.SourceSpec{Name: name, Plan: func(connectors.SourceInput) (*connectors.SourcePlan, error) {
			return &connectors.SourcePlan{Schema: memSchema, Bounded: !src.open, Rereads: true,
				New: func(connectors.Env, []string) (connectors.Source, error) { return src, nil }}, nil
		}})
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := verbs.AddSink(topic.SinkSpec); err != nil {
		t.Fatal(err)
	}
	g, err := dsl.Parse("test.yaml", fmt.Appendf(nil, asOfPipeline, history), dsl.Catalog{Connectors: verbs})
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// TestJoinWithTableAcrossRuns joins clicks that grow from run to run with a table that was there
// at first, with failures and lost state directories between. Each click has to come out once,
// with the user of its time, or, with history: false, with the latest one.
func TestJoinWithTableAcrossRuns(t *testing.T) {
	t.Parallel()
	seed := testseed.Get(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	for _, history := range slices.Repeat([]string{onlyDated, fullHistory, noHistory}, testseed.Size(1, 4)) {
		cluster, dir := newCluster(t), t.TempDir()
		clicks, users := make([][]memRow, 1+rng.IntN(2)), make([][]memRow, 1+rng.IntN(2))
		for _, splits := range [][][]memRow{clicks, users} {
			for s := range splits {
				for n := range 100 + rng.IntN(200) {
					splits[s] = append(splits[s], memRow{fmt.Sprint("k", rng.IntN(20)), int64(1000*s + n), 10_000 + rng.Int64N(3000)})
				}
			}
		}
		allClicks, allUsers := closedAt(5_000_000, clicks...), closedAt(100_000, users...)
		attempts := 1 + rng.IntN(3)
		for attempt := range attempts {
			if rng.IntN(4) == 0 {
				dir = t.TempDir()
			}
			g := parseAsOf(t, history, grownSource(rng, allClicks, attempt, attempts), grownSource(rng, allUsers, 0, 1))
			p, err := open(Options{Graph: g, Cluster: cluster, StateDir: dir, Parallelism: 1 + rng.IntN(3), Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			if err := p.Run(t.Context()); err != nil {
				t.Errorf("run %d of %d: %v", attempt+1, attempts, err)
			}
			p.Close()
		}
		if got, want := joinedRows(t, cluster), withUsers(clicks, users, history); !slices.Equal(got, want) {
			t.Fatalf("table %q, %d runs: got %d rows, want %d\n%v\n%v", history, attempts, len(got), len(want), got, want)
		}
	}
}

// joinedRows is what the pipeline wrote, sorted.
func joinedRows(t *testing.T, cluster client.Cluster) (rows []string) {
	eachRecord(t, cluster, "out", false, func(_, value string, _ bool) { rows = append(rows, value) })
	slices.Sort(rows)
	return rows
}

// withUsers is what the pipeline of the test makes of its input.
func withUsers(clicks, users [][]memRow, history string) (want []string) {
	for _, click := range slices.Concat(clicks...) {
		user, since := "null", columnar.MinTime
		first, firstAt := "null", columnar.MaxTime
		for _, rows := range users { // of equal times the higher split
			top := columnar.MinTime
			for _, r := range rows {
				if r.key == click.key || history != onlyDated {
					top = max(top, r.at)
				}
				if r.key == click.key && top >= since && (top <= click.at || history == noHistory) {
					user, since = fmt.Sprint(r.value), top
				}
				if r.key == click.key && top < firstAt {
					first, firstAt = fmt.Sprint(r.value), top
				}
			}
		}
		if user == "null" && history == onlyDated {
			user = first
		}
		want = append(want, fmt.Sprintf(`{"key":%q,"value":%d,"user":%s}`, click.key, click.value, user))
	}
	slices.Sort(want)
	return want
}

// TestQuietTableLetsStreamsPass: neither source ends, and the table was last changed long ago.
func TestQuietTableLetsStreamsPass(t *testing.T) {
	t.Parallel()
	mem := &memSource{step: 10, open: true, splits: [][]memRow{{{"a", 1, 20_000}, {"b", 2, 21_000}, {"a", 3, 3_000_000}}}}
	users := &memSource{step: 10, open: true, splits: [][]memRow{{{"a", 7, 10_000}}, {}}}
	cluster := newCluster(t)
	p, err := open(Options{Graph: parseAsOf(t, fullHistory, mem, users), Cluster: cluster, StateDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	noError(t, runUntil(t, p, func(s Stats) bool { return s.RowsOut >= 2 }))
	if got, want := joinedRows(t, cluster), []string{`{"key":"a","value":1,"user":7}`, `{"key":"b","value":2,"user":null}`}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
