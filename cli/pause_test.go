package cli

import (
	"strings"
	"testing"
)

const shopTotals = `pipeline: totals
options: {state_partitions: 1}
sources:
  orders: {topic: orders, schema: {amount: int64}}
operators:
  all: {from: orders, aggregate: {compute: {total: sum(amount)}}}
sinks:
  out: {from: all, topic: sums}
`

// A pipeline that had exited on a bad record looked like one that was stopped on purpose.
func TestListTellsPausedFromFailed(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	ask := func(args ...string) outcome {
		return millrace(t, "", append(append([]string{"pipeline"}, args...), "-b", addr)...)
	}
	ask("list", "-o", "json").want(t, exitOK, "[]")
	ask("pause", "totals").want(t, exitFailed, `unknown pipeline "totals" at `+addr)
	path := file(t, "totals.yaml", shopTotals)
	millrace(t, `{"amount":1}`, "produce", "orders", "-b", addr).want(t, exitOK)
	w := start(t, "run", path, "-b", addr, "--data", t.TempDir())
	untilOutput(t, `"rows_out": 1,`, "pipeline", "list", "-b", addr, "-o", "json")

	ask("pause", path, "--reason", "stock-taking\x1b[2J").want(t, exitOK, "totals is paused, at epoch")
	millrace(t, `{"amount":"three"}`, "produce", "orders", "-b", addr).want(t, exitOK)
	ask("list").want(t, exitOK, "totals  paused", "stock-taking")
	if shown := ask("status", "totals"); strings.Contains(shown.stdout, "\x1b") || !strings.Contains(shown.stdout, "rows: 1 in, 1 out") {
		t.Errorf("%q", shown.stdout)
	}

	ask("resume", "totals").want(t, exitOK, "totals is resumed")
	if status := w.status(t); status != exitFailed {
		t.Fatalf("the run has ended with %d", status)
	}
	ask("list").want(t, exitOK, "totals  failed", "s ago: ")
	ask("status", "totals").want(t, exitOK, "totals: failed", "last error at", "three")
	ask("resume", "totals").want(t, exitOK, "was not paused; it is failed")
}

func TestListAndPauseInADataDirectory(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	path := file(t, "p.yaml", "pipeline: once\nsources: {in: {file: "+file(t, "in.jsonl", `{"n":1}`+"\n")+", format: json, schema: {n: int64}}}\nsinks: {out: {from: in, topic: out}}\n")
	millrace(t, "", "run", path, "--data", data, "--listen", "none").want(t, exitOK)
	millrace(t, "", "pipeline", "list", "--data", data).want(t, exitOK, "once  finished")
	millrace(t, "", "pipeline", "pause", "once", "--data", data).want(t, exitOK, "one that starts will wait")
	w := start(t, "run", path, "--data", data, "--listen", "none")
	w.until(t, "the pipeline is paused")
	if status := w.stop(t); status != exitOK {
		t.Errorf("stopped while paused, the run has ended with %d", status)
	}
	millrace(t, "", "pipeline", "status", "once", "--data", data).want(t, exitOK, "once: paused")
	millrace(t, "", "pipeline", "resume", "once", "--data", data).want(t, exitOK, "it has no worker now")
	millrace(t, "", "run", path, "--data", data, "--listen", "none").want(t, exitOK)
}
