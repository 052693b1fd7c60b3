package apitest_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace"
)

var (
	modelLoads atomic.Int64
	errNoModel = errors.New("the model is missing")
)

func init() {
	load := millrace.OnStart(func(context.Context) error { modelLoads.Add(1); return nil })
	millrace.Func("loads", func(int64) int64 { return modelLoads.Load() }, load)
	millrace.Func("loads_too", func(int64) int64 { return modelLoads.Load() }, load)

	fail := millrace.OnStart(func(context.Context) error { return errNoModel })
	millrace.Func("unloaded", func(n int64) int64 { return n }, fail)
	millrace.Aggregate("unloaded_sum", millrace.Agg[int64, int64, int64]{Add: func(*int64, int64) {}, Merge: func(*int64, int64) {}, Result: func(n int64) int64 { return n }}, fail)
	millrace.Lookup("unloaded_lookup", func(context.Context, struct{ N int64 }) (int64, error) { return 0, nil }, fail)
	millrace.Keyed("unloaded_keyed", func(struct{}) millrace.Process[struct{}, int, struct{ M int }] {
		return millrace.Process[struct{}, int, struct{ M int }]{Row: func(*millrace.Key[int, struct{ M int }], struct{}) error { return nil }}
	}, fail)
	millrace.Sink("unloaded_sink", func(struct{}) (w millrace.Writer[struct{}], err error) { return w, nil }, fail)
	millrace.Source("unloaded_source", func(context.Context, struct{}, int, func(int, ...struct{ N int64 }) error) error { return nil }, fail)
	millrace.Func("panicking", func(n int64) int64 { return n }, millrace.OnStart(func(context.Context) error { panic("no model") }))
}

func startedBy(source, operator, sink string) string {
	return fmt.Sprintf("pipeline: p\nsources: {s: {%s}}\noperators: {o: {from: s, %s}}\nsinks: {out: {from: o, %s}}\n", source, operator, sink)
}

const numbersIn = "topic: in, schema: {n: int64}"

func TestOnStartRunsOnceBeforeTheFirstRow(t *testing.T) {
	t.Parallel()
	for range 2 {
		got, err := millrace.Try[struct{ M int64 }](startedBy(numbersIn, `map: {m: "loads(n) + loads_too(n)"}`, "topic: out"), struct{ N int64 }{0})
		succeeds(t, err)
		same(t, got, []struct{ M int64 }{{2}})
	}
}

func TestOnStartStopsEveryUse(t *testing.T) {
	t.Parallel()
	const plain = "filter: n > 0"
	for _, yaml := range []string{
		startedBy(numbersIn, "filter: unloaded(n) > 0", "topic: out"),
		strings.Replace(startedBy(numbersIn, `sql: "SELECT unloaded /* it */ (n) AS m FROM s"`, "topic: out"), "from: s, ", "", 1),
		startedBy(numbersIn, "aggregate: {compute: {m: unloaded_sum(n)}}", "topic: out"),
		startedBy(numbersIn, "unloaded_lookup: {}", "topic: out"),
		startedBy(numbersIn, "unloaded_keyed: {by: [n], expire: never}", "topic: out"),
		startedBy(numbersIn+", record: {m: unloaded(offset)}", plain, "topic: out"),
		startedBy(numbersIn, plain, "unloaded_sink: {}"),
		startedBy("unloaded_source: {}", plain, "topic: out"),
	} {
		if err := open(t, yaml).Run(t.Context()); !errors.Is(err, errNoModel) {
			t.Errorf("%sends with %v", yaml, err)
		}
	}
	failsWith(t, open(t, startedBy(numbersIn, "filter: panicking(n) > 0", "topic: out")).Run(t.Context()), "start function panicking: panic at onstart_test.go")
}

func TestOnStartInCommands(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	rows, file := filepath.Join(dir, "rows.jsonl"), filepath.Join(dir, "p.yaml")
	succeeds(t, os.WriteFile(rows, []byte(`{"n":1}`+"\n"), 0o600))
	yaml := startedBy(fmt.Sprintf("file: %q, schema: {n: int64}", rows), "filter: unloaded(n) > 0", "stdout: {}")
	succeeds(t, os.WriteFile(file, []byte(yaml+"tests: [{name: t, steps: [{in: {s: [{n: 1}]}}, {expect: {out: [{n: 1}]}}]}]"), 0o600))
	if out, status := command(t, "", "lint", file); status != 0 {
		t.Errorf("lint: %s", out)
	}
	broker := startBroker(t)
	if out, status := command(t, "", "plan", file, "--brokers", broker); status != 0 {
		t.Errorf("plan: %s", out)
	}
	for _, args := range [][]string{
		{"pipeline", "rewind", file, "--to", "earliest", "--brokers", broker},
		{"run", file, "--admin-listen", "none"}, {"test", file}, {"eval", "unloaded(1)"}, {"query", rows, "--where", "unloaded(n) > 0"},
	} {
		if out, status := command(t, "", args...); status == 0 || !strings.Contains(out, "start function unloaded: the model is missing") {
			t.Errorf("%s exits with %d: %s", args[0], status, out)
		}
	}
}
