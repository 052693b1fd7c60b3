package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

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

// In another zone, an update would add a second row to a table whose key has a date, and a delete would miss.
func TestKeysInAnotherZoneNeedARebuild(t *testing.T) {
	t.Parallel()
	f := newDayFeed(t)
	f.add("c", 1, 20454, 1)
	f.add("c", 2, 20455, 2)
	f.run("UTC", "day").want(t, 0)
	f.add("u", 1, 20454, 10)
	f.add("d", 2, 20455, 2)
	f.run("Europe/Berlin", "day").want(t, exitFailed, "keys in Europe/Berlin")
	f.run("Europe/Berlin", "day", "--rebuild-state", "s").want(t, 0)
	if got := f.run("Asia/Tokyo", "day"); got.status == 0 || !strings.Contains(got.stderr, "keys in Europe/Berlin") {
		t.Errorf("in a third zone: %+v", got)
	}
	f.wantResults(`"rows":2,"v":3,"first":"2026-01-01T00:00:00Z"`, `"rows":1,"v":10,"first":"2025-12-31T23:00:00Z"`)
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
