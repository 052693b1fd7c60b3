package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// joinCase is a regular join of the rows of a memSource whose key is l with those whose key is r.
type joinCase struct {
	text string
	rows []memRow
}

func pickOne[T any](rng *rand.Rand, all ...T) T { return all[rng.IntN(len(all))] }

// randomJoin returns a join of streams or tables, with null keys and equal rows. Its failures go to a second sink.
func randomJoin(rng *rand.Rand, keep, where string) (c joinCase) {
	on := pickOne(rng, "[k]", "[k]", "[s]", "[k, s]", "[]")
	c.text = tableSource
	byKey := rng.IntN(5) == 0
	for _, side := range []string{"l", "r"} {
		kind := pickOne(rng, `filter: "true"`, `filter: "true"`, "table: v", "table: [text, v]", "aggregate: {by: [k, s, v], compute: {n: count()}}")
		if byKey && on != "[]" {
			kind = "table: " + on
		}
		c.text += fmt.Sprintf(`  %[1]s1: {from: mem, filter: key == "%[1]s"}
  %[1]s2: {from: %[1]s1, map: {k: 'value %% 7 == 0 ? nil : value %% 23', s: 'value %% 11 == 0 ? nil : string(value %% 13)', v: value,
    text: string(value), odd: value %% 2 == 1, list: '[value, 1]', zero: 'float(value - 50) * 0.0'}}
  %[1]s: {from: %[1]s2, %[2]s}
`, side, kind)
	}
	c.text += fmt.Sprintf("  j: {from: {left: l, right: r}, join: {on: %s, regular: true, prefix: r_, keep: %s%s}, on_error: route}\n", on, keep, where)
	c.text += pickOne(rng, `  t: {from: j, filter: "true"}`, `  t: {from: j, filter: "true"}`,
		"  t: {from: j, aggregate: {by: [s], compute: {rows: count(), total: sum(v)}}}",
		"  again: {from: {left: j, right: r}, join: {on: k, regular: true, keep: left, prefix: again_}}\n  t: {from: again, aggregate: {compute: {rows: count()}}}")
	c.text += "\nsinks: {out: {from: t, topic: out}, errs: {from: j.errors, topic: errs}}"
	larger := pickOne(rng, "l", "r")
	for range 160 {
		c.rows = append(c.rows, memRow{pickOne(rng, "l", "r", larger, larger), rng.Int64N(100), 10_000})
	}
	return c
}

// comparableRows sorts rows, and leaves out what a failure shows of its pair, which depends on the columns that were read.
func comparableRows(rows []string) []string {
	for i, row := range rows {
		if strings.Contains(row, "by zero") {
			rows[i] = "failed"
		}
	}
	slices.Sort(rows)
	return rows
}

// handOverLog counts the tasks that hand a join over.
type handOverLog struct{ atomic.Int64 }

func (l *handOverLog) Write(line []byte) (int, error) {
	l.Add(int64(strings.Count(string(line), "the join does not fit in memory")))
	return len(line), nil
}

// incrementally returns the sorted rows of both sinks, from the operators for endless input.
func (c joinCase) incrementally(ctx context.Context, t *testing.T) []string {
	g := parseOver(t, c.text, &memSource{splits: [][]memRow{c.rows}, step: len(c.rows)})
	for _, n := range g.Nodes {
		if n.Kind == dsl.Operator {
			n.Op.Final = nil
		}
	}
	rows, err := runOnce(ctx, t, OnceOptions{Graph: g, Parallelism: 1})
	noError(t, err)
	return comparableRows(rows)
}

// withAborts returns those of a temporary pipeline, which repeats two epochs of input and each one with results.
func (c joinCase) withAborts(t *testing.T, cluster client.Cluster, name string, memory int64) (rows []string, handedOver bool) {
	src, reads := &memSource{splits: [][]memRow{c.rows}, step: 20}, 0
	src.gate = func(int, int) error {
		if reads++; reads == 4 || reads == 8 {
			return connectors.ErrTransient
		}
		time.Sleep(time.Duration(reads%2) * 2 * time.Second)
		return nil
	}
	g := parseOver(t, c.text, src)
	g.Name = name
	g.Options.StateMemory, g.Options.StatePartitions = memory, 4
	results, failures := &stumblingSink{}, &collector{}
	for _, n := range g.Nodes {
		if sink := map[string]connectors.AfterCommitSink{"out": results, "errs": failures}[n.Name]; sink != nil {
			n.Sink = &connectors.SinkPlan{AfterCommit: func(connectors.Env) (connectors.AfterCommitSink, error) { return sink, nil }}
		}
	}
	var log handOverLog
	p, err := open(Options{Graph: g, Cluster: cluster, StateDir: t.TempDir(), Parallelism: 2, Services: service{connectors.TemporaryLog{}}, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	noError(t, err)
	if err := errors.Join(p.Run(t.Context()), p.Close()); err != nil {
		t.Fatalf("in %d bytes: %v%s", memory, err, c.text)
	}
	return comparableRows(append(results.rows, failures.rows...)), log.Load() > 0
}

// Both joins must give the same rows, row IDs and number of failures, whether the budget lasts or runs out midway.
func TestBoundedJoinAgainstIncremental(t *testing.T) {
	t.Parallel()
	for seed := range testseed.Explore(testseed.Size(1, 3)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			inCluster(t, func(t *testing.T, cluster client.Cluster) { compareJoins(t, cluster, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func compareJoins(t *testing.T, cluster client.Cluster, rng *rand.Rand) {
	handedOver := map[bool]int{}
	for _, keep := range []string{"inner", "left", "right", "full", "matched", "unmatched"} {
		for i, where := range []string{"", ", where: v < r_v", ", where: v % (r_v % 5) == 0"} {
			c := randomJoin(rng, keep, where)
			want := c.incrementally(t.Context(), t)
			for _, memory := range []int64{128 << 10, 1<<10 + rng.Int64N(12<<10)} {
				got, handed := c.withAborts(t, cluster, fmt.Sprint(keep, i, "-", memory), memory)
				handedOver[handed]++
				if !slices.Equal(got, want) {
					t.Fatalf("in %d bytes, %d rows instead of %d:%s\ngot  %.2000s\nwant %.2000s", memory, len(got), len(want), c.text, strings.Join(got, "|"), strings.Join(want, "|"))
				}
			}
		}
	}
	if len(handedOver) < 2 {
		t.Errorf("runs with and without a hand-over: %v", handedOver)
	}
}

// Inputs of many blocks, and keys with more pairs than a batch holds.
func TestBoundedJoinOfManyRows(t *testing.T) {
	const operators = `  few: {from: mem, filter: value < 3}
  all: {from: {left: few, right: mem}, join: {on: [], regular: true, prefix: a_, where: value < a_value}}
  j: {from: {left: mem, right: all}, join: {on: {left: value, right: a_value}, regular: true, prefix: b_, keep: left}}
  t: {from: j, aggregate: {compute: {rows: count(), pairs: count(b_key)}}}
sinks: {out: {from: t, topic: out}}`
	for _, memory := range []int64{1 << 20, 64 << 20} {
		g := parseOver(t, tableSource+operators, twiceEach(5000))
		g.Options.StateMemory = memory
		rows, err := runOnce(t.Context(), t, OnceOptions{Graph: g, Parallelism: 2})
		if pairs := 8 * (4999 + 4998 + 4997); err != nil || !slices.Equal(rows, []string{fmt.Sprint(pairs+2, pairs)}) {
			t.Errorf("in %d bytes: %v, %v; want %d pairs", memory, rows, err, pairs)
		}
	}
}

// In a query, the list and the other columns that only unnest reads are not repeated for each element.
func TestUnnestRepeatsWhatIsRead(t *testing.T) {
	const nodes = "  s: {from: mem, set: {l: 'split(key + \",x\", \",\")', n: value + 1}}\n  u: {from: s, unnest: {list: 'reverse(l)', as: e}}\n  t: {from: u, map: {e: e, n: n}}"
	g := finalGraph(t, nodes)
	at := slices.IndexFunc(g.Nodes, func(n *dsl.Node) bool { return n.Name == "u" })
	if want := plan.NewTemporary(g, false).Graph.Nodes[at].Want; !slices.Equal(want, []string{"n", "e"}) || g.Nodes[at].Want != nil {
		t.Errorf("a query repeats %v, and a pipeline %v", want, g.Nodes[at].Want)
	}
	rows, err := runOnce(t.Context(), t, OnceOptions{Graph: g, Parallelism: 2})
	if want := "k0 1,k1 2,k2 3,k3 4,k4 5,k5 6,x 1,x 2,x 3,x 4,x 5,x 6"; err != nil || len(rows) != 24 || strings.Join(slices.Compact(rows), ",") != want {
		t.Errorf("%q, %v; want twice %s", rows, err, want)
	}
}

func TestWhatWaitsForTheEndOfInput(t *testing.T) {
	const pairs = "  j: {from: {left: mem, right: mem}, join: {on: value, regular: true, prefix: r_}}\n"
	const counted = "\n  t: {from: last, aggregate: {compute: {rows: count()}}}"
	for name, test := range map[string]struct {
		operators string
		endsEarly bool
		want      string // the silent operators, and the columns that the source reads unless it reads all
	}{
		"pairs":               {pairs + "  t: {from: j, map: {v: value}}", false, "[j] [value at]"},
		"the first pairs":     {pairs + "  t: {from: j, map: {v: value}}", true, "[] []"},
		"a chain":             {pairs + "  last: {from: {left: j, right: mem}, join: {on: value, regular: true, keep: matched}}" + counted, true, "[j last t] [value at]"},
		"row IDs":             {"  t: {from: {left: mem, right: mem}, join: {on: value, regular: true, keep: matched}}", false, "[t] []"},
		"totals, without on":  {sumsByKey + "  last: {from: {left: mem, right: sums}, join: {on: [], regular: true, prefix: r_}}" + counted, false, "[sums last t] []"},
		"totals beside joins": {pairs + sumsByKey + "  last: {from: {left: j, right: sums}, join: {on: key, regular: true, keep: matched}}" + counted, false, "[sums j last t] []"},
		"retractions":         {sumsByKey + "  best: {from: sums, top: {rows: 1, order: n}}\n  last: {from: {left: sums, right: best}, join: {on: key, keep: matched}}" + counted, false, "[sums t] []"},
		"a table":             {"  last: {from: mem, table: value}" + counted, false, "[last t] [value at]"},
		"a table with ties":   {"  s: {from: mem, set: {l: '[1, 2]'}}\n  u: {from: s, unnest: l}\n  last: {from: u, table: value}" + counted, false, "[last t] []"},
		"a reader of changes": {"  j: {from: {left: mem, right: mem}, join: {on: value, regular: true, keep: matched}}\n  t: {from: j, changes: {}}", false, "[] []"},
	} {
		g := finalGraph(t, test.operators)
		p := plan.NewTemporary(g, test.endsEarly)
		var silent []string
		for _, n := range p.Silent {
			silent = append(silent, n.Name)
		}
		if got := fmt.Sprint(silent, p.Graph.Nodes[0].Want); got != test.want || g.Nodes[0].Want != nil {
			t.Errorf("%s: %s, want %s; the original graph reads %v", name, got, test.want, g.Nodes[0].Want)
		}
	}
}
