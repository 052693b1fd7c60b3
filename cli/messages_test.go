package cli

import (
	"encoding/json"
	"strings"
	"testing"
)

// jsonLog checks that every line is a log record, and returns the records by event.
func jsonLog(t *testing.T, stderr string) map[string][]map[string]any {
	t.Helper()
	events := map[string][]map[string]any{}
	for line := range strings.Lines(stderr) {
		var record map[string]any
		if err := json.Unmarshal([]byte(line), &record); err != nil || record["time"] == nil || record["level"] == nil || record["msg"] == nil {
			t.Fatalf("not a log record: %s(%v)", line, err)
		}
		event, _ := record["event"].(string)
		events[event] = append(events[event], record)
	}
	return events
}

// wantEvent checks key-value pairs of the last record of an event.
func wantEvent(t *testing.T, stderr, event string, pairs ...any) {
	t.Helper()
	records := jsonLog(t, stderr)[event]
	for i := 0; i < len(pairs); i += 2 {
		if len(records) == 0 || records[len(records)-1][pairs[i].(string)] != pairs[i+1] {
			t.Fatalf("no event %q with %v = %v in\n%s", event, pairs[i], pairs[i+1], stderr)
		}
	}
}

func TestJSONLogs(t *testing.T) {
	addr := ownAddress(t)
	node := start(t, "server", "--data", t.TempDir(), "--listen", addr, "--admin-listen", "127.0.0.1:0", "-v", "--log-format", "json")
	node.until(t, "listening on")
	t.Setenv("INPUT", file(t, "top-secret", "{\"n\": 1}\nnot JSON\n"))
	run := func(text string) string {
		return millrace(t, "", "run", file(t, "p.yaml", text), "-b", addr, "--data", t.TempDir(), "--admin-listen", "none", "-v", "--log-format=json").stderr
	}
	const nodes = `
sources: {in: {file: "${INPUT}", format: json, schema: {n: int64}}}
sinks: {out: {from: in, stdout: {}}}`
	ended, failed := run("pipeline: p\non_error: drop"+nodes), run("pipeline: q\non_error: fail"+nodes)
	wantEvent(t, ended, "running", "pipeline", "p", "brokers", addr)
	wantEvent(t, ended, "summary", "rows_out", 1.0, "errors", 1.0)
	wantEvent(t, failed, "exit", "level", "ERROR", "status", 1.0)
	if strings.Contains(ended+failed, "top-secret") {
		t.Errorf("a variable's value is in the log:\n%s%s", ended, failed)
	}
	wantEvent(t, run("pipeline: p\nnonsense: 1"+nodes), "diagnostic", "line", 2.0, "rule", "unknown-key")
	wantEvent(t, millrace(t, "", "server", "--nonsense", "--log-format", "json").stderr, "exit", "status", 2.0)
	millrace(t, "", "server", "--log-format", "xml").want(t, 2, "use text, json")
	node.stop(t)
	wantEvent(t, node.stderr.String(), "listening", "brokers", addr)
}
