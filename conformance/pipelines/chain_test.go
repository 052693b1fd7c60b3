package pipelines

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

const chainWriter = `
pipeline: chain_writer
sources:
  clicks:
    topic: chain-in
    schema: {ad: string, kind: string, price: int64|null, at: timestamp(ms)}
    event_time: {field: at, out_of_order: 5s, idle: 1s, on_silence: wait}
sinks:
  by_ad: {from: clicks, topic: chain-clicks, key: ad}
`

// chainReader is the pipeline of the README, with final results.
const chainReader = `
pipeline: chain_reader
options: {state_partitions: 2}
sources:
  clicks:
    topic: chain-clicks
    schema: {ad: string, kind: string, price: int64|null, at: timestamp(ms)}
    event_time: {field: at, out_of_order: 5s, idle: 1s, on_silence: wait}
operators:
  paid: {from: clicks, filter: kind == "click" and price != nil}
  per_ad_minute:
    from: paid
    aggregate: {by: [ad], window: {tumbling: 1m, lateness: 10s}, compute: {clicks: count(), spend: sum(price)}}
sinks:
  minutes: {from: per_ad_minute, topic: chain-minutes, key: ad}
  late: {from: per_ad_minute.late, topic: chain-late}
`

// A pipeline that caught up wrote one partition's rows after another's, and most were late for the next pipeline,
// also after a rewind.
func behindAnotherPipeline(t *testing.T, k *kafka.Cluster) {
	const ads, partitions = 4, 3
	ts := topicsOf(t, k)
	ts.create("chain-in", partitions+1) // one stays empty
	ts.create("chain-clicks", 6)        // more than there are ads
	ts.create("chain-minutes", 1)
	ts.create("chain-late", 1)
	start := time.Now().Add(-time.Hour).Truncate(time.Minute)
	second := 0
	// clickFor writes a click for each second, until so many minutes are due.
	clickFor := func(minutes int) {
		var clicks [partitions][]string
		for ; second < 60*minutes+30; second++ {
			at := start.Add(time.Duration(second) * time.Second)
			p := second % partitions
			clicks[p] = append(clicks[p], fmt.Sprintf(`{"ad":"ad-%d","kind":"click","price":1,"at":%d}`, second%ads, at.UnixMilli()))
		}
		for p, values := range clicks {
			ts.write("chain-in", int32(p), values...)
		}
	}
	expect := func(minutes int) {
		t.Helper()
		testwait.Until(t, fmt.Sprint("the results of ", minutes, " minutes"), func() bool {
			return len(ts.rows("chain-minutes")) >= ads*minutes || len(ts.rows("chain-late")) > 0
		})
		got, late := column(t, ts.rows("chain-minutes"), "clicks"), ts.rows("chain-late")
		if len(late) > 0 || !slices.Equal(got, slices.Repeat([]string{"15"}, ads*minutes)) {
			t.Fatalf("%d rows are late, and the windows have %v clicks; want %d windows of 15", len(late), got, ads*minutes)
		}
	}

	clickFor(2)
	reader := startPipeline(t, chainReader, "--brokers", k.Brokers())
	writer := startPipeline(t, chainWriter, "--brokers", k.Brokers())
	expect(2)

	if err := writer.stop(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	clickFor(7)
	writer.start()
	expect(7)

	must(t, "pipeline", "rewind", reader.args[1], "--to", "earliest", "--brokers", k.Brokers(), "--yes")
	expect(2 * 7)
}
