package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// --from -3 printed the whole topic. So did a time, on a topic that a pipeline had written with event
// times: the look-up found the first commit marker. A group's seek and a source's start went there too.
func TestReadingFromATimeOrTheLastRecords(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	for _, topic := range []string{"hours", "out"} {
		millrace(t, "", "topic", "create", topic, "--partitions", "1", "-b", addr).want(t, 0)
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.TransactionalID("writer"), kgo.DefaultProduceTopic("hours"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for _, hour := range []int{1, 2, 3, 6, 4, 9, 7} { // 9 is aborted
		r := &kgo.Record{Value: fmt.Append(nil, hour), Timestamp: time.Date(2020, 1, 1, hour, 0, 0, 0, time.UTC)}
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := cl.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := cl.EndTransaction(t.Context(), hour != 9); err != nil {
			t.Fatal(err)
		}
	}
	millrace(t, "", "consume", "hours", "--follow", "-n", "6", "-b", addr).want(t, 0) // waits for the last marker

	const five = "2020-01-01T05:00:00Z"
	for flags, want := range map[string]string{
		"-3": "6 4 7", "-1": "7", "-0": "", "-100": "1 2 3 6 4 7", "-9223372036854775808": "1 2 3 6 4 7",
		"-3 --uncommitted": "4 9 7", "-3 -n 2": "6 4", "-2 --follow -n 2": "4 7", "6": "6 4 7",
		five: "6 7", five + " -n 1": "6", "-1h": "",
	} {
		got := millrace(t, "", append([]string{"consume", "hours", "-b", addr, "--from"}, strings.Fields(flags)...)...)
		if got.want(t, 0); strings.Join(strings.Fields(got.stdout), " ") != want {
			t.Errorf("--from %s prints %q, want %s", flags, got.stdout, want)
		}
	}
	millrace(t, "", "group", "seek", "g", "--topic", "hours", "--to", five, "-o", "json", "-b", addr).want(t, 0, `"new": 6`)

	run := start(t, "run", file(t, "p.yaml", `
pipeline: p
sources:
  hours: {topic: {name: hours, start: "`+five+`"}, format: lines}
sinks:
  out: {from: hours, topic: out}
`), "--brokers", addr, "--data", t.TempDir())
	run.until(t, "running p")
	millrace(t, "", "consume", "out", "--follow", "-n", "1", "-b", addr).want(t, 0, `"6"`)
}
