package pipelines

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/internal/testwait"
)

const rewinding = `
pipeline: rewinding
options: {state_partitions: 2}
sources:
  readings:
    topic: rewinding-in
    schema: {sensor: string, at: timestamp}
    event_time: {field: at, out_of_order: 0s, idle: never}
operators:
  minutes: {from: readings, aggregate: {by: [sensor], window: {tumbling: 1m, lateness: 0s}, compute: {n: count()}}}
  totals: {from: readings, aggregate: {by: [sensor], compute: {n: count()}}}
sinks:
  minutes: {from: minutes, topic: rewinding-minutes}
  totals: {from: totals, topic: rewinding-totals}
`

// A running pipeline is rewound into a window. It writes that again whole, and counts no row twice.
func rewound(t *testing.T, k *kafka.Cluster) {
	ts := topicsOf(t, k)
	// The command looks for gaps in a compacted topic. No key repeats, so there are none.
	ts.create("rewinding-in", 1, "cleanup.policy", "compact")
	ts.create("rewinding-minutes", 1)
	ts.create("rewinding-totals", 1)
	start := time.Now().Add(-10 * time.Minute).Truncate(time.Minute)
	write := func(seconds ...int) {
		for _, s := range seconds {
			at := start.Add(time.Duration(s) * time.Second)
			record := &kgo.Record{Topic: "rewinding-in", Timestamp: at, Key: fmt.Append(nil, s), Value: fmt.Appendf(nil, `{"sensor":"a","at":%q}`, at.Format(time.RFC3339))}
			if err := ts.client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	write(0, 30, 60, 70, 80, 120)
	p := startPipeline(t, rewinding, "--brokers", k.Brokers(), "--epoch", "50ms")
	testwait.Until(t, "two windows", func() bool { return len(ts.rows("rewinding-minutes")) == 2 })

	preview := must(t, "pipeline", "rewind", p.args[1], "--to", start.Add(75*time.Second).Format(time.RFC3339), "--brokers", k.Brokers(), "--yes")
	if !strings.Contains(strings.Join(strings.Fields(preview), " "), "rewinding-in/0 from offset 6 to 4") {
		t.Errorf("the preview lacks the offsets:\n%s", preview)
	}
	testwait.Until(t, "the second window again", func() bool { return len(ts.rows("rewinding-minutes")) >= 3 })
	write(130)
	testwait.Until(t, "the last row", func() bool { return ts.committed("rewinding", "rewinding-in") == 7 })
	if got := column(t, ts.rows("rewinding-minutes"), "n"); !slices.Equal(got, []string{"2", "3", "3"}) {
		t.Errorf("the windows have %v rows", got)
	}
	testwait.Until(t, "a total of 7", func() bool {
		totals := ts.records("rewinding-totals")
		return strings.Contains(string(totals[len(totals)-1].Value), `"n":7`)
	})
}
