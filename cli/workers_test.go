package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// perKeyPipeline takes its options.
const perKeyPipeline = `pipeline: totals
options: {%s}
sources:
  in: {topic: totals-in, format: json, schema: {k: int64}}
operators:
  per_key: {from: in, aggregate: {by: [k], compute: {n: count()}}}
sinks:
  out: {from: per_key, topic: totals-out, format: json}
`

func perKey(t *testing.T, options string) string {
	return file(t, "totals.yaml", fmt.Sprintf(perKeyPipeline, options))
}

var announcedWorker = regexp.MustCompile(`as worker ([^\s:,;]+)|worker (\S+) is standing by`)

// workerName waits until a worker has announced its role with text, and returns its name.
func workerName(t *testing.T, b *background, text string) string {
	t.Helper()
	b.until(t, text)
	return strings.Join(announcedWorker.FindStringSubmatch(b.stderr.String())[1:], "")
}

func TestWorkerNamesAreKeptInTheDataDirectory(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	data, copied := t.TempDir(), t.TempDir()
	run := []string{"run", perKey(t, "workers: 1"), "-b", addr, "--data"}
	first := start(t, append(run, data)...)
	name := workerName(t, first, "running totals")
	millrace(t, "", append(run, data)...).want(t, exitFailed, "another worker of totals is using "+data+"; give each worker its own --data")
	first.stop(t)
	if err := os.CopyFS(copied, os.DirFS(data)); err != nil {
		t.Fatal(err)
	}

	again := start(t, append(run, data)...)
	if got := workerName(t, again, "running totals"); got != name || name == "0" {
		t.Errorf("the worker was %s, and is %s after a restart", name, got)
	}
	second := start(t, append(run, copied)...)
	second.until(t, copied+" was copied or moved from worker "+name)
	if got := workerName(t, second, "is standing by"); got == name {
		t.Errorf("the copy has kept the name %s", name)
	}

	// A clone of the whole machine has the same host name and path.
	clone := start(t, append(run, t.TempDir(), "--worker", name)...)
	remedy := "delete " + filepath.Join(data, "state", "totals.worker") + " and start this one again"
	if status := again.status(t); status != exitFailed || !strings.Contains(again.stderr.String(), remedy) {
		t.Errorf("the replaced worker ended with %d:\n%s", status, &again.stderr)
	}
	clone.until(t, "worker "+name)
}

func TestWorkersOnTheBuiltInLog(t *testing.T) {
	t.Parallel()
	b := start(t, "run", perKey(t, "workers: 2"), "--listen", "none")
	b.until(t, "start `millrace server`, and run each worker with --brokers")
}
