package pipelines

import (
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// A sink's topic rejects rows for their size. Once it takes them, their letters are replayed by two commands at once,
// while the worker is killed.
func replayedLetters(t *testing.T, k *kafka.Cluster) {
	const records = 40
	ts := topicsOf(t, k)
	ts.create("replay-in", 2)
	ts.create("replay-out", 1, "max.message.bytes", "20000")
	ts.create("replay-copy", 1)
	ts.create("replay-errors", 2)
	var want []string
	for id := range records {
		ts.write("replay-in", int32(id%2), fmt.Sprintf(`{"id":%d,"text":%q}`, id, strings.Repeat("x", id%4/2*30_000)))
		want = append(want, strconv.Itoa(id))
	}
	const file = `
pipeline: replay
sources: {in: {topic: replay-in, schema: {id: int64, text: string}}}
operators: {short: {from: in, map: {id: id, text: %s}}}
sinks:
  out: {from: short, topic: replay-out}
  copy: {from: in, topic: replay-copy}
  errors: {from: errors, topic: replay-errors}
`
	broken := startPipeline(t, fmt.Sprintf(file, "text"), "--brokers", k.Brokers())
	if broken.endedOr(func() bool {
		return len(ts.rows("replay-errors")) == records/2 && len(ts.rows("replay-copy")) == records
	}) {
		t.Fatal("the pipeline ended")
	}
	if err := broken.stop(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	fixed := startPipeline(t, fmt.Sprintf(file, "len(text)"), "--brokers", k.Brokers())
	ts.write("replay-in", 0, fmt.Sprintf(`{"id":%d,"text":""}`, records))
	want = append(want, strconv.Itoa(records))
	testwait.Until(t, "the fixed version", func() bool { return len(ts.rows("replay-copy")) > records })

	path := fixed.args[slices.IndexFunc(fixed.args, func(arg string) bool { return strings.HasSuffix(arg, ".yaml") })]
	command := []string{"pipeline", "replay-errors", path, "--brokers", k.Brokers(), "--yes"}
	rival := exec.CommandContext(t.Context(), program(t), command...)
	if err := rival.Start(); err != nil {
		t.Fatal(err)
	}
	must(t, append(command, "--wait", "0s")...)
	_, _ = rival.Process.Kill(), fixed.stop(syscall.SIGKILL)
	_ = rival.Wait() // it was killed, or had ended
	fixed.start()
	done := fmt.Sprintf("Earlier commands: %d replayed, 0 late, 0 failed again, 0 not replayable.", records/2)
	testwait.Until(t, "the outcomes", func() bool { return strings.Contains(must(t, command...), done) })
	testwait.Until(t, "the rows", func() bool { return len(ts.rows("replay-out")) >= len(want) })
	slices.Sort(want)
	for _, topic := range []string{"replay-in", "replay-out", "replay-copy"} {
		if got := slices.Sorted(slices.Values(column(t, ts.rows(topic), "id"))); !slices.Equal(got, want) {
			t.Errorf("%s has the rows %v, want each once", topic, got)
		}
	}
}
