package engine

import (
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	_ "github.com/millrace/millrace/operators/builtin"
)

const tableSource = `
pipeline: tables
sources:
  mem: {mem: {}, event_time: {field: at, out_of_order: 500us}}
operators:
`

// tablePipelines are what the test runs, each with what it makes of the whole input.
var tablePipelines = []struct {
	text string
	want func(splits [][]memRow) map[string]string
}{
	{tableSource + `
  latest: {from: mem, table: {key: key, delete: value % 7 == 0}}
  some: {from: latest, filter: value % 3 != 0}
  named: {from: some, map: {name: key, value: value}}
sinks:
  out: {from: named, topic: out}
`, latestRows},
	{tableSource + `
  orders: {from: mem, table: {key: key, delete: value % 7 == 0}}
  users: {from: mem, table: {key: value, delete: len(key) == 2}}
  joined: {from: {left: orders, right: users}, join: {on: value, keep: left, prefix: user_}}
  slim: {from: joined, map: {key: key, user: user_key}}
sinks:
  out: {from: slim, topic: out}
`, ordersWithUsers(0)},
	{tableSource + `
  orders: {from: mem, table: {key: key, delete: value % 7 == 0}}
  users: {from: mem, table: {key: value, delete: len(key) == 2}}
  joined: {from: {left: users, right: orders}, join: {on: value, prefix: order_}}
  slim: {from: joined, map: {key: order_key, user: key}}
sinks:
  out: {from: slim, topic: out}
`, ordersWithUsers(1)},
	{tableSource + `
  odd: {from: mem, table: {key: key, delete: value % 2 == 0}}
  others: {from: mem, table: {key: key, delete: value % 3 == 0}}
  joined: {from: {left: odd, right: others}, join: {on: key, keep: full, prefix: other_}}
  counted: {from: joined, aggregate: {by: [key], compute: {rows: count(), odd: max(value), other: max(other_value)}}}
sinks:
  out: {from: counted, topic: out}
`, keysOfEither},
}

// parseOver reads a pipeline whose source `mem` is src.
func parseOver(t *testing.T, text string, src *memSource) *dsl.Graph {
	t.Helper()
	verbs := &connectors.Registry{}
	err := verbs.AddSource(&connectors.SourceSpec{Name: "mem", Plan: func(connectors.SourceInput) (*connectors.SourcePlan, error) {
		return &connectors.SourcePlan{Schema: memSchema, Bounded: !src.open, Rereads: true,
			New: func(connectors.Env, []string) (connectors.Source, error) { return src, nil }}, nil
	}})
	if err == nil {
		err = verbs.AddSink(topic.SinkSpec)
	}
	if err != nil {
		t.Fatal(err)
	}
	g, err := dsl.Parse("test.yaml", []byte(text), dsl.Catalog{Connectors: verbs})
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// TestTablesAgainstModel runs pipelines over input that grows from run to run, with failures,
// stops and lost state directories. The sink's topic, compacted, has to hold what a loop over
// the whole input finds.
func TestTablesAgainstModel(t *testing.T) {
	t.Parallel()
	onSeeds(t, 2, 15, tablesAgainstModel)
}

func tablesAgainstModel(t *testing.T, rng *rand.Rand) {
	t.Helper()
	cluster, dir := newCluster(t), t.TempDir()
	whole := make([][]memRow, 1+rng.IntN(3))
	for i := range whole {
		for range 100 + rng.IntN(300) {
			whole[i] = append(whole[i], memRow{fmt.Sprint("k", rng.IntN(40)), rng.Int64N(50), 10_000 + rng.Int64N(3000)})
		}
	}
	attempts, pipeline := 1+rng.IntN(4), tablePipelines[rng.IntN(len(tablePipelines))]
	for attempt := range attempts {
		src := grownSource(rng, whole, attempt, attempts)
		if rng.IntN(4) == 0 {
			dir = t.TempDir()
		}
		p, err := open(Options{Graph: parseOver(t, pipeline.text, src), Cluster: cluster, StateDir: dir, Parallelism: 1 + rng.IntN(3), Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Run(t.Context()); err != nil {
			t.Errorf("run %d of %d: %v", attempt+1, attempts, err)
		}
		p.Close()
	}
	if got, want := compacted(t, cluster, "out"), pipeline.want(whole); !maps.Equal(got, want) {
		t.Errorf("the topic holds %v\nwant %v", got, want)
	}
}

// latestRows is what the first pipeline of the test makes of rows: by key, the record's value.
func latestRows(splits [][]memRow) map[string]string {
	want := map[string]string{}
	for k, r := range latestBy(splits, func(r memRow) string { return r.key }) {
		if r.value%7 != 0 && r.value%3 != 0 {
			want[k] = fmt.Sprintf(`{"name":%q,"value":%d}`, k, r.value)
		}
	}
	return want
}

// ordersWithUsers is what the others make of them: each order with its user, if there is one or if
// orders without one count, too.
func ordersWithUsers(alone int) func([][]memRow) map[string]string {
	return func(splits [][]memRow) map[string]string {
		want := map[string]string{}
		users := latestBy(splits, func(r memRow) string { return fmt.Sprint(r.value) })
		for k, r := range latestBy(splits, func(r memRow) string { return r.key }) {
			user := users[fmt.Sprint(r.value)]
			switch {
			case r.value%7 == 0:
			case len(user.key) != 2:
				want[k] = fmt.Sprintf(`{"key":%q,"user":%q}`, k, user.key)
			case alone == 0:
				want[k] = fmt.Sprintf(`{"key":%q,"user":null}`, k)
			}
		}
		return want
	}
}

// keysOfEither is the result of the full join: exactly one row for each key that either table has.
func keysOfEither(splits [][]memRow) map[string]string {
	want := map[string]string{}
	for k, r := range latestBy(splits, func(r memRow) string { return r.key }) {
		unless := func(divisor int64) any {
			if r.value%divisor == 0 {
				return "null"
			}
			return r.value
		}
		if r.value%6 != 0 {
			want[k] = fmt.Sprintf(`{"key":%q,"rows":1,"odd":%v,"other":%v}`, k, unless(2), unless(3))
		}
	}
	return want
}

// latestBy is the latest row of each key.
func latestBy(splits [][]memRow, key func(memRow) string) map[string]memRow {
	latest, times := map[string]memRow{}, map[string]int64{}
	for _, rows := range splits { // of equal times the higher split
		for _, r := range rows {
			if r.at >= times[key(r)] {
				latest[key(r)], times[key(r)] = r, r.at
			}
		}
	}
	return latest
}

// compacted is what compaction leaves of a topic: the last value of each key.
func compacted(t *testing.T, cluster client.Cluster, name string) map[string]string {
	t.Helper()
	rows := map[string]string{}
	eachRecord(t, cluster, name, false, func(key, value string, deleted bool) {
		if rows[key] = value; deleted {
			delete(rows, key)
		}
	})
	return rows
}
