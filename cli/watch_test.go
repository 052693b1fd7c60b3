package cli

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// watched is a run --watch with JSON logs.
type watched struct {
	*background
	t          *testing.T
	path, addr string
}

func startWatched(t *testing.T, text string, flags ...string) *watched {
	t.Parallel()
	w := &watched{t: t, path: file(t, "p.yaml", text), addr: ownAddress(t)}
	w.background = start(t, append([]string{"run", w.path, "--watch", "--log-format", "json", "--sync", "os", "--epoch", "20ms",
		"--listen", w.addr, "--admin-listen", "127.0.0.1:0"}, flags...)...)
	t.Cleanup(func() {
		w.stop(t)
		for _, e := range w.events("running") {
			os.RemoveAll(e["data"].(string))
		}
	})
	return w
}

func (w *watched) events(name string) []map[string]any { return jsonLog(w.t, w.stderr.String())[name] }

func (w *watched) await(what string, done func() bool) {
	w.t.Helper()
	w.waitFor(w.t, what, done)
}

// save replaces the pipeline file by a rename, as editors do, and waits for one more event.
func (w *watched) save(text, event string) {
	w.t.Helper()
	before := len(w.events(event))
	if err := errors.Join(os.WriteFile(w.path+"~", []byte(text), 0o644), os.Rename(w.path+"~", w.path)); err != nil {
		w.t.Fatal(err)
	}
	w.await(event, func() bool { return len(w.events(event)) > before })
}

func (w *watched) printed(text string) {
	w.t.Helper()
	w.await(text, func() bool { return strings.Contains(w.stdout.String(), text) })
}

func (w *watched) produce(topic, line string) {
	w.t.Helper()
	millrace(w.t, line, "produce", topic, "-b", w.addr).want(w.t, 0)
}

func (w *watched) consume(topic string) string {
	return millrace(w.t, "", "consume", topic, "-b", w.addr, "--uncommitted").stdout
}

// summing returns a pipeline that sums the topic "in", labels the sum, and copies its input to a topic.
func summing(label, copyTo string) string {
	return fmt.Sprintf(`pipeline: p
options: {state_partitions: 1}
sources: {in: {topic: in, format: json, schema: {k: string, n: int64}}}
operators:
  total: {from: in, aggregate: {by: [k], compute: {sum: sum(n)}}}
sinks:
  shown: {from: total, stdout: "%s ", format: csv}
  table: {from: total, topic: sums, format: json}
  copy: {from: in, topic: %s, format: json}`, label, copyTo)
}

const addOne = `{"k":"a","n":1}` + "\n"

func TestWatchStartsFromScratch(t *testing.T) {
	w := startWatched(t, summing("v1", "out"))
	w.until(t, "console at")
	w.produce("in", addOne)
	w.printed("v1 set,a,1")

	if err := os.Remove(w.path); err != nil {
		t.Fatal(err)
	}
	w.until(t, "no longer exists")
	w.save("pipeline: [", "diagnostic")
	w.produce("in", addOne)
	w.printed("v1 set,a,2")

	w.save(summing("v2", "out"), "running")
	w.printed("v2 set,a,2")
	if got := w.consume("out"); got != addOne+addOne {
		t.Errorf("the sink's topic holds %q, want each record once", got)
	}

	w.produce("mine", "precious")
	w.produce("out", "precious") // a record sent while the sink was running used to be trimmed away
	w.save(summing("v3", "mine"), "running")
	w.until(t, "topic out keeps the earlier results")
	w.save(strings.Replace(summing("v4", "out"), "pipeline: p", "pipeline: q", 1), "running")
	w.printed("v4 set,a,2")
	for _, topic := range []string{"mine", "out"} {
		if got := w.consume(topic); !strings.Contains(got, "precious") {
			t.Errorf("topic %s has lost the user's record: %q", topic, got)
		}
	}

	resp, err := http.Get(w.events("console")[0]["url"].(string) + "/livez")
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if status := w.stop(t); status != 0 || len(w.events("failed")) > 0 {
		t.Errorf("status %d\n%s", status, w.stderr.String())
	}
	if strings.Contains(w.stderr.String(), "deleted a topic") {
		t.Errorf("a save warns of the pipeline's own topics:\n%s", w.stderr.String())
	}
}

// TestWatchSaveDuringStart: two saves in quick succession ended the command with NON_EMPTY_GROUP.
func TestWatchSaveDuringStart(t *testing.T) {
	w := startWatched(t, summing("v1", "out"), "--config", "group.initial.rebalance.delay.ms=800")
	w.until(t, "console at")
	w.await("group", func() bool {
		return strings.Contains(millrace(t, "", "group", "list", "-b", w.addr, "-o", "json").stdout, `"p"`)
	})
	w.save(summing("v2", "out"), "running")
}

func TestWatchKeepsState(t *testing.T) {
	for _, flag := range []string{"--data", "--brokers"} {
		t.Run(flag, func(t *testing.T) {
			slowUnless(t, flag == "--data")
			value := t.TempDir()
			if flag == "--brokers" {
				value, _ = server(t, value)
			}
			w := startWatched(t, summing("v1", "out"), flag, value, "--drop-state", "all")
			if flag == "--brokers" {
				w.addr = value
			}
			w.until(t, "console at")
			w.produce("in", addOne)
			w.printed("v1 set,a,1")

			w.save(strings.Replace(summing("v2", "out"), "pipeline: p", "pipeline: q", 1), "rejected")
			w.save(strings.ReplaceAll(summing("v3", "out"), "total", "renamed"), "rejected")
			w.until(t, "would lose state")
			w.produce("in", addOne)
			w.printed("v1 set,a,2")

			w.save(summing("v4", "out"), "running")
			w.produce("in", addOne)
			w.printed("v4 set,a,3")
			w.stop(t)
			wantEvent(t, w.stderr.String(), "summary", "rows_in", 1.0)
		})
	}
}

// TestWatchWaits: neither an invalid first version, a failure nor the end of input ends the command.
func TestWatchWaits(t *testing.T) {
	w := startWatched(t, "pipeline: [")
	w.until(t, "waiting for a change")
	input := filepath.Join(t.TempDir(), "missing.json")
	text := fmt.Sprintf(`pipeline: p
sources: {in: {file: %q, format: json, schema: {n: int64}}}
sinks: {shown: {from: in, stdout: "v1 ", format: csv}, out: {from: in, topic: out, format: json}}`, input)
	w.save(text, "waiting")
	wantEvent(t, w.stderr.String(), "failed", "pipeline", "p")
	if err := os.WriteFile(input, []byte("{\"n\": 7}\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	w.printed("v1 7")
	w.save(strings.Replace(text, "v1", "v2", 1), "running")
	w.printed("v2 7")
	if status := w.stop(t); status != 0 {
		t.Errorf("status %d after the failure was repaired", status)
	}
	millrace(t, "", "run", "-", "--watch").want(t, 2, "cannot watch -")
}
