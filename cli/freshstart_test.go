package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

// After `pipeline delete`, a new run wrote all rows to its topic again, and a query counted them twice.
func TestAFreshStartRefusesATopicWithItsResults(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	in := file(t, "in.jsonl", `{"n":1}`+"\n")
	run := func(pipeline string) outcome {
		return millrace(t, "", "run", file(t, "p.yaml", fmt.Sprintf(`pipeline: %s
sources: {in: {file: %q, schema: {n: int64}}}
operators: {counts: {from: in, aggregate: {by: n, compute: {c: count()}}}}
sinks: {rows: {from: in, topic: rows}, table: {from: counts, topic: %[1]s-counts}}
`, pipeline, in)), "-b", addr, "--admin-listen", "none")
	}
	run("p").want(t, 0, "1 row in")
	millrace(t, "", "pipeline", "delete", "p", "-b", addr, "--yes").want(t, 0)
	run("p").want(t, 1, "topic rows has the results of an earlier run", "millrace topic delete rows")
	millrace(t, "", "topic", "delete", "rows", "-b", addr).want(t, 0)
	run("p").want(t, 1, "nothing would delete its outdated rows", "millrace topic delete p-counts")
	millrace(t, "", "topic", "delete", "p-counts", "-b", addr).want(t, 0)
	run("p").want(t, 0, "1 row in")
}

// A renamed pipeline wrote all rows to its topic again.
func TestAFreshStartRefusesTheRowsOfAFormerName(t *testing.T) {
	t.Parallel()
	const row = `{"at":"2026-01-01T00:00:00Z"}` + "\n"
	for _, timed := range []string{"", ", event_time: at"} {
		addr, _ := server(t, t.TempDir())
		in := file(t, "in.jsonl", row)
		text := func(pipeline, in string) string {
			return fmt.Sprintf("{pipeline: %s, sources: {in: {file: %q, schema: {at: timestamp}%s}}, sinks: {rows: {from: in, topic: rows}}}", pipeline, in, timed)
		}
		run := func(path string, flags ...string) outcome {
			return millrace(t, "", append([]string{"run", path, "-b", addr, "--admin-listen", "none"}, flags...)...)
		}
		p := file(t, "p.yaml", text("p", in))
		renamed := file(t, "p.yaml", text("renamed", filepath.Join(filepath.Dir(in), "*.jsonl")))
		run(p).want(t, 0, "1 row in")
		run(renamed).want(t, 1, "topic rows has the results of pipeline p", "--drop-state rows", "millrace topic delete rows")

		if err := os.WriteFile(filepath.Join(filepath.Dir(p), "beside.yaml"), []byte(text("beside", in)), 0o644); err != nil {
			t.Fatal(err)
		}
		run(filepath.Dir(p)).want(t, 0, "1 row in")
		for _, name := range []string{"p", "beside"} {
			millrace(t, "", "pipeline", "delete", name, "-b", addr, "--yes").want(t, 0)
		}
		run(renamed).want(t, 1, "topic rows has the results of pipeline beside", "would also remove the rows of pipeline p")
		run(filepath.Dir(renamed)).want(t, 1, "p.yaml.allow", "--for-version")
		run(renamed, "--drop-state", "rows").want(t, 0, "1 row in")
	}
}

// Pipelines with their own topics share a target unasked. The many rows of one of them hid those of a former name.
func TestAFreshStartTellsTenantsFromAFormerName(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	text := func(pipeline, topic string) string {
		return file(t, "p.yaml", fmt.Sprintf("{pipeline: %s, sources: {in: {topic: %s, schema: {n: int64}}}, sinks: {rows: {from: in, topic: rows}}}", pipeline, topic))
	}
	millrace(t, "", "topic", "create", "rows", "-b", addr, "--partitions", "1").want(t, 0)
	written := 0
	tenants := []string{"ash", "elm", "oak"}
	for _, tenant := range tenants {
		millrace(t, strings.Repeat(`{"n":1}`+"\n", 200), "produce", tenant, "-b", addr).want(t, 0)
		written += 200
		worker := start(t, "run", text(tenant, tenant), "-b", addr, "--admin-listen", "none")
		millrace(t, "", "consume", "rows", "-b", addr, "--follow", "-n", fmt.Sprint(written)).want(t, 0)
		if tenant == "elm" {
			worker.stop(t)
			millrace(t, "", "pipeline", "delete", tenant, "-b", addr, "--yes").want(t, 0)
		}
	}
	for _, tenant := range tenants {
		millrace(t, "", "run", text("renamed", tenant), "-b", addr, "--admin-listen", "none").want(t, 1, "has the results of pipeline "+tenant)
	}
}

// The records of a busy writer hid those of an edited or deleted pipeline, which then wrote its rows again.
func TestAFreshStartFindsBuriedRows(t *testing.T) {
	t.Parallel()
	for topic, sink := range map[string]string{"rows": "rows", "rows-a": `{name: rows-, suffix: "'a'"}`} {
		addr, _ := server(t, t.TempDir())
		on := func(stdin string, args ...string) outcome { return millrace(t, stdin, append(args, "-b", addr)...) }
		in := file(t, "in.jsonl", `{"n":1}`+"\n")
		run := func(pipeline, sink string) outcome {
			text := fmt.Sprintf("{pipeline: %s, sources: {in: {file: %q, schema: {n: int64}}}, sinks: {rows: {from: in, topic: %s}}}", pipeline, in, sink)
			return on("", "run", file(t, "p.yaml", text), "--admin-listen", "none")
		}
		bury := func() { on(strings.Repeat(`{"n":2}`+"\n", 200), "produce", topic).want(t, 0) }
		on("", "topic", "create", topic, "--partitions", "1").want(t, 0)
		run("p", sink).want(t, 0, "1 row in")
		bury()
		run("p", "elsewhere").want(t, 0)
		run("renamed", sink).want(t, 1, "topic "+topic+" has the results of pipeline p")
		on("", "pipeline", "delete", "renamed", "--yes").want(t, 0)
		on("", "pipeline", "delete", "p", "--yes").want(t, 0, "p.pipeline-deleted")
		run("p", sink).want(t, 1, "topic "+topic+" has the results of an earlier run")
		run("renamed", sink).want(t, 1, "topic "+topic+" has the results of pipeline p")

		on("", "topic", "delete", topic).want(t, 0)
		bury()
		run("p", sink).want(t, 0, "1 row in")
	}
}

// A renamed or deleted pipeline posted all rows to its webhook again.
func TestAFreshStartRefusesAWebhookWithItsResults(t *testing.T) {
	t.Parallel()
	var posts atomic.Int64
	hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { posts.Add(1) }))
	defer hook.Close()
	addr, _ := server(t, t.TempDir())
	in := file(t, "in.jsonl", `{"n":1}`+"\n")
	run := func(pipeline, path string, flags ...string) outcome {
		text := fmt.Sprintf("{pipeline: %s, sources: {in: {file: %q, schema: {n: int64}}}, sinks: {hook: {from: in, http: %q}}}", pipeline, in, hook.URL+path)
		return millrace(t, "", append([]string{"run", file(t, "p.yaml", text), "-b", addr, "--admin-listen", "none"}, flags...)...)
	}
	run("p", "/a?token=old").want(t, 0, "1 row in")
	run("renamed", "/a/").want(t, 1, "has the results of pipeline p", "--drop-state hook")
	millrace(t, "", "pipeline", "delete", "p", "-b", addr, "--yes").want(t, 0, "p.pipeline-deleted")
	run("p", "/a?token=new").want(t, 1, "has the results of an earlier run", "--drop-state hook")
	run("renamed", "/a").want(t, 1, "has the results of pipeline p")
	if n := posts.Load(); n != 1 {
		t.Fatalf("the webhook has %d rows, want 1", n)
	}
	run("other", "/b").want(t, 0, "1 row in")
	run("p", "/a", "--drop-state", "hook").want(t, 0, "1 row in")
	if n := posts.Load(); n != 3 {
		t.Errorf("the webhook has %d rows, want 3", n)
	}
}

// A renamed pipeline left the keys that its table no longer had in the table's topic.
func TestAFreshStartRefusesATablesTopicWithAnyRows(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	run := func(pipeline string, flags ...string) outcome {
		return millrace(t, "", append([]string{"run", file(t, "p.yaml", fmt.Sprintf(`pipeline: %s
sources: {in: {file: %q, schema: {n: int64}}}
operators: {counts: {from: in, aggregate: {by: n, compute: {c: count()}}}}
sinks: {table: {from: counts, topic: counts}}
`, pipeline, file(t, "in.jsonl", `{"n":1}`+"\n"))), "-b", addr, "--admin-listen", "none"}, flags...)...)
	}
	run("p").want(t, 0, "1 row in")
	run("renamed").want(t, 1, "nothing would delete its outdated rows", "--drop-state table")
	run("renamed", "--drop-state", "table").want(t, 0, "1 row in")
}

// A second run without --data added a second file with the same rows.
func TestAFreshStartRefusesAFolderWithResults(t *testing.T) {
	t.Parallel()
	for _, options := range []string{"", ", partition_by: {odd: n % 2}"} {
		out := t.TempDir()
		if err := os.WriteFile(filepath.Join(out, "other.parquet"), nil, 0o644); err != nil {
			t.Fatal(err)
		}
		run := []string{"run", "--listen", "none", "--admin-listen", "none", file(t, "p.yaml", fmt.Sprintf(
			"{pipeline: p, sources: {in: {file: %q, schema: {n: int64}}}, sinks: {out: {from: in, directory: {path: %q%s}}}}", file(t, "in.jsonl", `{"n":1}`+"\n"), out, options))}
		millrace(t, "", run...).want(t, 0)
		millrace(t, "", run...).want(t, 1, "has the results of an earlier run", "remove its files", "--drop-state out")
		millrace(t, "", append(run, "--drop-state", "out")...).want(t, 0)
	}
}

// A run without --data answered 202, and a restart had forgotten the rows.
func TestARunWithoutALogTakesNoRequests(t *testing.T) {
	t.Parallel()
	path := file(t, "p.yaml", `{pipeline: p, sources: {in: {http_server: "127.0.0.1:0", schema: {n: int64}}}, sinks: {out: {from: in, stdout: {}}}}`)
	millrace(t, "", "run", path, "--listen", "none").want(t, 1, "this run keeps nothing", "--data DIR")
}

// With --watch, each save appended all results to the file again.
func TestWatchReplacesItsResultsInAFile(t *testing.T) {
	in, out := file(t, "in.jsonl", `{"n":1}`+"\n"), filepath.Join(t.TempDir(), "out.jsonl")
	version := func(column string) string {
		return fmt.Sprintf("pipeline: p\nsources: {in: {file: %q, schema: {n: int64}}}\noperators: {m: {from: in, map: {%s: n}}}\nsinks: {out: {from: m, file: %q}}", in, column, out)
	}
	w := startWatched(t, version("a"))
	for i, column := range []string{"a", "b", "a"} {
		if i > 0 {
			w.save(version(column), "restarting")
		}
		w.await("the results", func() bool {
			text, _ := os.ReadFile(out) // it may not exist yet
			return string(text) == fmt.Sprintf("{%q:1}\n", column)
		})
	}
}
