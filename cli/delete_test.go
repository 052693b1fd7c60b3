package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

const cityCounts = `pipeline: shop
options: {state_partitions: 2, workers: 2}
sources:
  in: {topic: orders, schema: {city: string}}
operators:
  per_city: {from: in, aggregate: {by: [city], compute: {n: count()}}}
sinks:
  out: {from: per_city, topic: shop.totals}
`

func TestDeleteRemovesOnlyWhatIsThePipelinesOwn(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	on := func(stdin string, args ...string) outcome { return millrace(t, stdin, append(args, "-b", addr)...) }
	others := []string{"orders", "shop.outbox.events", "shop.intake.web", "shops.splits"}
	for _, topic := range others {
		on(`{"city":"lima"}`, "produce", topic).want(t, exitOK)
	}
	pipeline, data, cache := file(t, "shop.yaml", cityCounts), t.TempDir(), t.TempDir()
	a, b := start(t, "run", pipeline, "-b", addr, "--data", data), start(t, "run", pipeline, "-b", addr, "--data", cache)
	untilOutput(t, "in 2 shards", "pipeline", "status", "shop", "-b", addr)
	untilOutput(t, `"n":1`, "consume", "shop.totals", "-b", addr)
	on("", "pipeline", "delete", "shop", "--yes").want(t, exitFailed, `still has the workers "`, "SIGHUP")
	a.stop(t)
	on("", "pipeline", "delete", "shop", "--yes").want(t, exitFailed, `still has the worker "`, "SIGHUP")
	b.stop(t)

	before := on("", "topic", "list").stdout
	on("", "pipeline", "delete", "shop", "--dry-run").want(t, exitOK, "per_city", "shop.changelog, shop.exchange", "shop.intake.web, shop.outbox.events, since")
	on("n\n", "pipeline", "delete", "shop").want(t, exitUsage, "nothing was changed")
	if now := on("", "topic", "list").stdout; now != before {
		t.Fatalf("without consent the topics went from\n%s\nto\n%s", before, now)
	}

	// A command that crashed has deleted the first things.
	on("", "group", "delete", "shop").want(t, exitOK)
	on("", "topic", "delete", "shop.changelog").want(t, exitOK)
	on("", "pipeline", "delete", "shop", "--yes", "--data", data).want(t, exitOK, "deleted pipeline shop")
	on("", "pipeline", "delete", pipeline, "--yes", "--data", data).want(t, exitOK, "nothing to delete")
	topics := on("", "topic", "list", "-o", "json").stdout
	for _, topic := range append(others, "shop.totals") {
		if !strings.Contains(topics, `"`+topic+`"`) {
			t.Errorf("topic %s is gone", topic)
		}
	}
	if n := strings.Count(topics, `"shop.`); n != 3 {
		t.Errorf("internal topics remain:\n%s", topics)
	}
	if left, _ := os.ReadDir(filepath.Join(data, "state")); len(left) > 0 {
		t.Errorf("--data still has %v", left)
	}

	// The other worker's checkpoint is not the new pipeline's state.
	on(`{"city":"lima"}`, "produce", "orders").want(t, exitOK)
	on("", "topic", "delete", "shop.totals").want(t, exitOK)
	again := start(t, "run", pipeline, "-b", addr, "--data", cache)
	untilOutput(t, `"n":2`, "consume", "shop.totals", "-b", addr)
	again.stop(t)
	if totals := on("", "consume", "shop.totals").stdout; strings.Contains(totals, `"n":3`) {
		t.Errorf("the old state was counted:\n%s", totals)
	}
}

func TestDeleteInADataDirectory(t *testing.T) {
	t.Parallel()
	input, data := file(t, "in.json", `{"city":"lima"}`+"\n"), t.TempDir()
	pipeline := file(t, "shop.yaml", strings.NewReplacer("topic: orders", "file: '"+input+"'", "topic: shop.totals", "stdout: {}", ", workers: 2", "").Replace(cityCounts))
	run := []string{"run", pipeline, "--data", data, "--listen", "127.0.0.1:0"}
	millrace(t, "", run...).want(t, exitOK, "lima")
	millrace(t, "", "pipeline", "delete", "shop", "--data", data, "--dry-run").want(t, exitOK, filepath.Join(data, "state", "shop"))
	if second := millrace(t, "", run...); strings.Contains(second.stdout, "lima") {
		t.Fatalf("after a dry run the input was read again:\n%s", second.stdout)
	}
	millrace(t, "y\n", "pipeline", "delete", "shop", "--data", data).want(t, exitOK, "deleted pipeline shop")
	millrace(t, "", run...).want(t, exitOK, "lima")
}

// The outbox of a sink that an edit had removed outlived the pipeline, and so did the intake of a source.
func TestDeleteRemovesTheTopicsOfRemovedComponents(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	const text = `pipeline: shop
sources:
  in: {topic: orders, schema: {n: int64}}
  %s
sinks:
  out: {from: in, topic: copies}
  %s
`
	first := fmt.Sprintf(text, `web: {http_server: {listen: "127.0.0.1:0"}, schema: {n: int64}}`, `hook: {from: web, http: {url: "http://`+ownAddress(t)+`"}}`)
	edited, data := fmt.Sprintf(text, "", ""), t.TempDir()
	for i, version := range []string{first, edited, edited} {
		row := fmt.Sprintf(`{"n":%d}`, i)
		millrace(t, row, "produce", "orders", "-b", addr).want(t, exitOK)
		worker := start(t, "run", file(t, "shop.yaml", version), "-b", addr, "--data", data)
		untilOutput(t, row, "consume", "copies", "-b", addr)
		worker.stop(t)
	}
	millrace(t, "", "pipeline", "delete", "shop", "--yes", "-b", addr).want(t, exitOK, "shop.intake.web", "shop.outbox.hook")
	if topics := millrace(t, "", "topic", "list", "-o", "json", "-b", addr).stdout; strings.Count(topics, `"shop.`) != 1 || !strings.Contains(topics, `"shop.pipeline-deleted"`) {
		t.Errorf("internal topics remain:\n%s", topics)
	}
}

func TestDeleteLeavesAGroupThatIsNoPipeline(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	millrace(t, "a\n", "produce", "billing.splits", "-b", addr).want(t, exitOK)
	millrace(t, "", "group", "seek", "billing", "--topic", "billing.splits", "--to", "start", "-b", addr).want(t, exitOK)
	millrace(t, "", "pipeline", "delete", "billing", "--yes", "-b", addr).want(t, exitOK, "nothing to delete")
	millrace(t, "", "group", "list", "-b", addr).want(t, exitOK, "billing")
	millrace(t, "", "consume", "billing.splits", "-b", addr).want(t, exitOK, "a")
}

func TestDeleteNamesTheRightsThatItLacks(t *testing.T) {
	t.Parallel()
	addr, dir := ownAddress(t), t.TempDir()
	on := func(args ...string) outcome { return millrace(t, "", append(args, "-b", addr)...) }
	serve := func(superUser string, do func()) {
		s := start(t, "server", "--data", dir, "--listen", addr, "--authorize", "--super-user", superUser)
		s.until(t, "listening on")
		do()
		s.stop(t)
	}
	serve("User:ANONYMOUS", func() {
		on("run", file(t, "counts.yaml", fmt.Sprintf(countPipeline, 100)), "--data", t.TempDir()).want(t, exitOK)
		on("acl", "create", "--allow", "User:ANONYMOUS", "--operation", "read", "--topic", "*", "--group", "*").want(t, exitOK)
	})
	var denied outcome
	serve("User:admin", func() {
		denied = on("pipeline", "delete", "counts", "--yes")
		denied.want(t, exitFailed, "deleting pipeline counts needs more rights")
		on("topic", "list").want(t, exitOK, "counts.changelog", "counts.splits")
	})
	serve("User:ANONYMOUS", func() {
		for line := range strings.Lines(denied.stderr) {
			if command, ok := strings.CutPrefix(line, "  millrace "); ok {
				on(strings.Fields(strings.Replace(command, "User:NAME", "User:ANONYMOUS", 1))...).want(t, exitOK)
			}
		}
	})
	serve("User:admin", func() { on("pipeline", "delete", "counts", "--yes").want(t, exitOK, "deleted pipeline counts") })
}
