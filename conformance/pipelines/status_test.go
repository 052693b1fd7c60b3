package pipelines

import (
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// The log tells how a run has ended, and a pause outlives the worker's death.
func statuses(t *testing.T, k *kafka.Cluster) {
	ts := topicsOf(t, k)
	ts.create("status-in", 1)
	ts.create("status-out", 1, "retention.ms", "-1")
	ask := func(args ...string) string {
		return must(t, append(append([]string{"pipeline"}, args...), "--brokers", k.Brokers())...)
	}
	becomes := func(state string) {
		t.Helper()
		testwait.Until(t, state, func() bool { return strings.HasPrefix(ask("status", "status"), "status: "+state) })
	}
	p := startPipeline(t, `
pipeline: status
options: {state_partitions: 1}
sources:
  rows: {topic: status-in, schema: {id: int64}}
operators:
  total: {from: rows, aggregate: {compute: {n: sum(id)}}}
sinks:
  out: {from: total, topic: status-out}
`, "--brokers", k.Brokers())
	ts.write("status-in", 0, `{"id":1}`)
	ts.hasRows("status-out", []string{`{"n":1}`})
	if said := ask("pause", "status"); !strings.Contains(said, "is paused, at epoch") {
		t.Errorf("pause says: %s", said)
	}
	ts.write("status-in", 0, `{"id":2}`)
	_ = p.stop(syscall.SIGKILL)
	becomes("lost")
	p.start()
	becomes("paused")
	if rows := ts.rows("status-out"); len(rows) != 1 {
		t.Errorf("while paused, the results are %v", rows)
	}
	ask("resume", "status")
	ts.hasRows("status-out", []string{`{"n":1}`, `{"n":3}`})

	ts.write("status-in", 0, `{"id":"three"}`)
	if p.wait() == nil {
		t.Error("a bad record has not failed the run")
	}
	becomes("failed")
	if listed := ask("list", "-o", "json"); !strings.Contains(listed, "three") {
		t.Errorf("the list lacks the cause: %s", listed)
	}
}
