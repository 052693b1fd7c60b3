package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// The second release typed sum(items, .price) as float64. With the exact type, the state that it had
// written was refused.
func TestStateWithFloatListsIsKept(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	const order = `{"items":[{"price":1.10}]}` + "\n"
	in, data := file(t, "in.jsonl", order), filepath.Join(t.TempDir(), "data")
	pipeline := func(total string) string {
		return file(t, "p.yaml", fmt.Sprintf(`pipeline: p
sources: {orders: {file: %q, format: json, schema: {items: [{price: decimal(2)}]}}}
operators:
  priced: {from: orders, set: {total: '%s'}}
  sums: {from: priced, aggregate: {compute: {total: sum(total)}}}
sinks: {out: {from: sums, topic: out}}
`, in, total))
	}
	run := func(path string, orders int, flags ...string) outcome {
		if err := os.WriteFile(in, []byte(strings.Repeat(order, orders)), 0o644); err != nil {
			t.Fatal(err)
		}
		return millrace(t, "", append([]string{"run", path, "--data", data, "--listen", "none", "--sync", "os"}, flags...)...)
	}
	run(pipeline("float(sum(items, .price))"), 1).want(t, 0) // the layout of that release

	path := pipeline("sum(items, .price)")
	millrace(t, "", "plan", path, "--data", data).want(t, 0, "kept", "--rebuild-state sums")
	run(path, 2).want(t, 0, "they stay floats")
	run(path, 3, "--rebuild-state", "sums").want(t, 0)
	if got := run(path, 4); got.status != 0 || strings.Contains(got.stderr, "they stay floats") {
		t.Errorf("after the rebuild: %+v", got)
	}
	addr, _ := server(t, data)
	millrace(t, "", "consume", "out", "-b", addr).want(t, 0, `{"total":2.2}`, `{"total":4.40}`)
}

// The exact sum is another call. A rebuild over a gap must not give up the float's values for it.
func TestStateWithFloatListsIsKeptOverAGap(t *testing.T) {
	t.Chdir(t.TempDir())
	run := func(input, total string, flags ...string) outcome {
		if err := os.WriteFile(input, []byte(`{"items":[{"price":1.10}]}`+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		path := file(t, "p.yaml", fmt.Sprintf(`pipeline: p
sources: {orders: {file: '*.jsonl', format: json, schema: {items: [{price: decimal(2)}]}}}
operators:
  priced: {from: orders, set: {total: '%s'}}
  sums: {from: priced, aggregate: {compute: {total: sum(total)}}}
sinks: {out: {from: sums, topic: out}}
`, total))
		return millrace(t, "", append([]string{"run", path, "--data", "data", "--listen", "none", "--sync", "os"}, flags...)...)
	}
	run("a.jsonl", "float(sum(items, .price))").want(t, 0)
	if err := os.Remove("a.jsonl"); err != nil {
		t.Fatal(err)
	}
	run("b.jsonl", "sum(items, .price)", "--rebuild-state", "all").want(t, 0, "they stay floats")
	addr, _ := server(t, "data")
	millrace(t, "", "consume", "out", "-b", addr).want(t, 0, `{"total":2.2}`)
}

// dayFeed runs pipelines over a database's table with a date, whose feed grows between runs.
type dayFeed struct {
	t        *testing.T
	in, data string
	events   string
}

func newDayFeed(t *testing.T) *dayFeed {
	return &dayFeed{t: t, in: file(t, "in.jsonl", ""), data: filepath.Join(t.TempDir(), "data")}
}

func (f *dayFeed) add(op string, id, day, v int) {
	side := map[string]string{"c": "after", "u": "after", "d": "before"}[op]
	f.events += fmt.Sprintf(`{"op":%q,%q:{"id":%d,"day":%d,"v":%d}}`+"\n", op, side, id, day, v)
	if err := os.WriteFile(f.in, []byte(f.events), 0o644); err != nil {
		f.t.Fatal(err)
	}
}

func (f *dayFeed) run(zone, key string, flags ...string) outcome {
	path := file(f.t, "p.yaml", fmt.Sprintf(`pipeline: p
zone: %s
sources: {s: {file: %q, format: debezium, schema: {id: int64, day: timestamp, v: int64}, table: {key: %s}}}
operators: {sums: {from: s, aggregate: {compute: {rows: count(), v: sum(v), first: min(day)}}}}
sinks: {out: {from: sums, topic: out}}
`, zone, f.in, key))
	return millrace(f.t, "", append([]string{"run", path, "--data", f.data, "--listen", "none", "--sync", "os"}, flags...)...)
}

func (f *dayFeed) wantResults(results ...string) {
	addr, _ := server(f.t, f.data)
	millrace(f.t, "", "consume", "out", "-b", addr).want(f.t, 0, results...)
}

// The second release read Debezium's dates in UTC. In the pipeline's zone, an update added a second
// row to its table, and a delete missed.
func TestStateWithKeysInUTCIsKept(t *testing.T) {
	t.Parallel()
	f := newDayFeed(t)
	f.add("c", 1, 20454, 1)
	f.add("c", 2, 20455, 2)
	f.run("UTC", "day").want(t, 0) // the layout of that release
	f.add("u", 1, 20454, 10)
	f.add("d", 2, 20455, 2)
	f.run("Europe/Berlin", "day").want(t, 0, "stay in UTC")
	f.run("Europe/Berlin", "day", "--rebuild-state", "s").want(t, 0)
	if got := f.run("Asia/Tokyo", "day"); got.status == 0 || !strings.Contains(got.stderr, "keys in Europe/Berlin") {
		t.Errorf("in a third zone: %+v", got)
	}
	f.wantResults(`"rows":1,"v":10,"first":"2026-01-01T00:00:00Z"`, `"rows":1,"v":10,"first":"2025-12-31T23:00:00Z"`)
}

func TestRebuildAfterTheZoneOfASourceChanged(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	f := newDayFeed(t)
	f.add("c", 1, 20454, 1)
	f.run("UTC", "id").want(t, 0)
	f.add("c", 2, 20455, 2)
	f.run("Europe/Berlin", "id").want(t, 0)
	f.run("Europe/Berlin", "id", "--rebuild-state", "s").want(t, 0)
	f.run("Europe/Berlin", "id", "--rebuild-state", "s").want(t, 0, "not needed")
	f.wantResults(`"rows":2,"v":3,"first":"2026-01-01T00:00:00Z"`, `"rows":2,"v":3,"first":"2025-12-31T23:00:00Z"`)
}
