package pipelines

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// Workers replace each other after a kill, a clean stop and a freeze, and the total stays right.
func standbys(t *testing.T, k *kafka.Cluster) {
	const text = `
pipeline: standby
options: {checkpoint: 100ms, state_partitions: 2}
sources:
  rows: {topic: standby-in, schema: {id: int64}}
operators:
  total: {from: rows, aggregate: {compute: {n: count()}}}
sinks:
  out: {from: total, topic: standby-out}
`
	ts := topicsOf(t, k)
	ts.create("standby-in", 1)
	ts.create("standby-out", 1, "retention.ms", "-1")
	var want []string
	count := func(after string) {
		t.Helper()
		began := time.Now()
		ts.write("standby-in", 0, `{"id":1}`)
		want = append(slices.Clone(want), fmt.Sprintf(`{"n":%d}`, len(want)+1))
		ts.hasRows("standby-out", want)
		t.Logf("a result %v after %s", time.Since(began).Round(100*time.Millisecond), after)
	}
	standsBy := func(p *pipeline, times int) {
		t.Helper()
		testwait.Until(t, "standby", func() bool { return strings.Count(p.said.String(), "is standing by") >= times })
	}
	b := startPipeline(t, text, "--brokers", k.Brokers(), "--worker", "b")
	count("the start")
	a := startPipeline(t, text, "--brokers", k.Brokers(), "--worker", "a")
	standsBy(a, 1)
	count("a join")

	_ = b.stop(syscall.SIGKILL)
	count("a kill")
	b.start()
	standsBy(b, 1)

	if err := a.stop(syscall.SIGTERM); err != nil {
		t.Fatalf("worker a ended with %v", err)
	}
	count("a clean stop")
	a.start()
	standsBy(a, 2)

	_ = b.cmd.Process.Signal(syscall.SIGSTOP)
	count("a freeze")
	_ = b.cmd.Process.Signal(syscall.SIGCONT)
	standsBy(b, 2)
	if err := a.stop(syscall.SIGTERM); err != nil {
		t.Fatalf("worker a ended with %v", err)
	}
	count("the frozen worker's return")
}
