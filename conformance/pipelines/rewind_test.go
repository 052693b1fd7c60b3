package pipelines

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

const rewinding = `
pipeline: rewinding
options: {state_partitions: 2}
sources:
  readings:
    topic: {name: rewinding-in, changes: true}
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
	ts.create("rewinding-totals", 1, "retention.ms", "-1")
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

// pricingSteps is a chain whose middle pipeline has no state. That one takes the factor of its prices.
var pricingSteps = [3]string{`
pipeline: pricing_clean
options: {workers: 2, state_partitions: 2}
sources: {orders: {topic: pricing-in, ROWS}}
operators: {once: {from: orders, dedup: {by: [id], within: 1m}}}
sinks: {out: {from: once, topic: pricing-clean, key: id}}
`, `
pipeline: pricing_price
options: {workers: 2, state_partitions: 2}
sources: {orders: {topic: pricing-clean, ROWS}}
operators: {priced: {from: orders, set: {cents: cents * FACTOR}}}
sinks: {out: {from: priced, topic: pricing-priced, key: id}}
`, `
pipeline: pricing_report
options: {workers: 2, state_partitions: 2}
sources: {orders: {topic: pricing-priced, ROWS}}
operators: {total: {from: orders, aggregate: {compute: {cents: sum(cents)}}}}
sinks: {out: {from: total, topic: pricing-total}}
`}

// After a bad deploy, a rewind of the middle pipeline made the last one count the bad rows and the right ones.
func rewoundWithReaders(t *testing.T, k *kafka.Cluster) {
	const rows = "schema: {id: int64, cents: int64, at: timestamp(ms)}, event_time: {field: at, out_of_order: 0s, idle: 1s, on_silence: wait}"
	ts := topicsOf(t, k)
	ts.create("pricing-in", 1)
	ts.create("pricing-clean", 4)
	ts.create("pricing-priced", 3)
	ts.create("pricing-total", 1, "retention.ms", "-1")
	start := func(step int, factor string) (workers []*pipeline) {
		for range 2 {
			text := strings.NewReplacer("ROWS", rows, "FACTOR", factor).Replace(pricingSteps[step])
			workers = append(workers, startPipeline(t, text, "--brokers", k.Brokers(), "--epoch", "50ms"))
		}
		return workers
	}
	start(0, "")
	pricing := start(1, "1")
	start(2, "")
	deploy := func(factor string) {
		for _, worker := range pricing {
			if err := worker.stop(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
		}
		pricing = start(1, factor)
	}
	expect := func(cents int) {
		t.Helper()
		testwait.Until(t, fmt.Sprint("a total of ", cents), func() bool {
			totals := ts.records("pricing-total")
			return len(totals) > 0 && string(totals[len(totals)-1].Value) == fmt.Sprintf(`{"cents":%d}`, cents)
		})
	}
	id := 0
	// sell writes ten orders of one cent, and a free one that releases them.
	sell := func() {
		var orders []string
		for i := range 11 {
			id++
			orders = append(orders, fmt.Sprintf(`{"id":%d,"cents":%d,"at":%d}`, id, min(10-i, 1), 1000*id))
		}
		ts.write("pricing-in", 0, orders...)
	}
	for round := range 10 {
		sell()
		expect(10 * (round + 1))
	}
	before := time.Now().Format(time.RFC3339Nano)
	deploy("100")
	sell()
	expect(1100)
	deploy("1")
	sell()
	expect(1110)

	rewind := []string{"pipeline", "rewind", "pricing_price", "--to", before, "--brokers", k.Brokers(), "--yes"}
	if _, said, err := millrace(t, rewind...); err == nil || !strings.Contains(said, "pipeline pricing_report would count them twice") {
		t.Fatalf("a rewind of the writer alone ends with %v:\n%s", err, said)
	}
	if plan := must(t, append(rewind, "--downstream")...); strings.Count(plan, "its last rewind point") != 2 {
		t.Errorf("the plan is\n%s", plan)
	}
	expect(120)
	sell()
	expect(130)
}
