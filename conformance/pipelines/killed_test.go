package pipelines

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

var killsFlag = flag.Int("pipelines.kills", 12, "how often a process is killed")

// survivor keeps state of every kind: windows, also those of each row, rows held until their time has come,
// sessions, a table, both sides of joins of streams and tables. NAME is its own name and that of its topics;
// it reads at most ROWS at once.
const survivor = `
pipeline: NAME
options: {state_partitions: 8}
sources:
  readings:
    topic: {name: killed, batch_rows: ROWS}
    schema: {sensor: string, at: timestamp, value: int64}
    event_time: {field: at, out_of_order: 5s, idle: never}
  places:
    topic: places
    schema: {id: string, number: int64, at: timestamp}
    event_time: {field: at, out_of_order: 0s, idle: 1s}
    table: {key: id, history: true}
operators:
  minutes: {from: readings, aggregate: {by: [sensor], window: {tumbling: 1m, lateness: 0s}, compute: {n: count()}}}
  once: {from: readings, dedup: {by: [sensor, at], within: 10s}}
  visits: {from: once, aggregate: {by: [sensor], window: {session: 20s}, compute: {n: count(), last: last(value)}}}
  high: {from: readings, filter: value >= 90}
  low: {from: readings, filter: value < 10}
  pairs: {from: {left: high, right: low}, join: {on: {left: sensor, right: sensor}, within: 1m, prefix: low_}}
  placed: {from: {left: low, right: places}, join: {on: {left: sensor, right: id}, keep: left, prefix: place_}}
  recent: {from: high, aggregate: {by: [sensor], window: {last: 5m}, compute: {n: count()}}}
  latest: {from: high, table: {key: sensor}}
  located: {from: {left: latest, right: places}, join: {on: {left: sensor, right: id}, keep: left, prefix: place_}}
sinks:
  minutes: {from: minutes, topic: NAME-minutes, key: sensor}
  visits: {from: visits, topic: NAME-visits}
  pairs: {from: pairs, topic: NAME-pairs}
  placed: {from: placed, topic: NAME-placed}
  recent: {from: recent, topic: NAME-recent}
  latest: {from: latest, topic: NAME-latest}
  located: {from: located, topic: NAME-located}
`

// survivorOutputs are its topics, without its name.
var survivorOutputs = []string{"minutes", "visits", "pairs", "placed", "recent", "latest", "located"}

// startSurvivor runs the pipeline over topics of its own.
func startSurvivor(t *testing.T, k *kafka.Cluster, ts *topics, name string, batchRows int) *pipeline {
	t.Helper()
	for _, output := range survivorOutputs {
		ts.create(name+"-"+output, 2, "retention.ms", "-1")
	}
	text := strings.NewReplacer("NAME", name, "ROWS", fmt.Sprint(batchRows)).Replace(survivor)
	return startPipeline(t, text, "--brokers", k.Brokers(), "--epoch", "50ms")
}

// survivorRows returns what the pipeline has written, by output: the rows, sorted, and of a table the last
// one of each key, since each epoch writes what it changed.
func survivorRows(ts *topics, name string) map[string][]string {
	written := map[string][]string{}
	for _, output := range survivorOutputs {
		written[output] = ts.rows(name + "-" + output)
	}
	for _, table := range []string{"latest", "located"} {
		rows := map[string]string{}
		for _, r := range ts.records(name + "-" + table) {
			rows[string(r.Key)] = string(r.Value)
		}
		written[table] = slices.Sorted(maps.Values(rows))
	}
	return written
}

// While the process and the brokers are killed in turn, a pipeline writes what an undisturbed one does.
func killedProcesses(t *testing.T, k *kafka.Cluster) {
	const partitions, perRound = 3, 500
	seed := slices.Collect(testseed.Range(1))[0]
	rng := rand.New(rand.NewPCG(seed, 0))
	ts := topicsOf(t, k)
	ts.create("killed", partitions)
	ts.create("places", 2)
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	low := 0 // rows that the operator low lets through
	row := func(sensor string, seconds, value int) string {
		at := start.Add(time.Duration(seconds) * time.Second).Format(time.RFC3339)
		return fmt.Sprintf(`{"sensor":%q,"at":%q,"value":%d}`, sensor, at, value)
	}
	for change := range 200 { // each sensor moves every ten minutes
		at := start.Add(time.Duration(change) * 30 * time.Second).Format(time.RFC3339)
		ts.write("places", int32(change%2), fmt.Sprintf(`{"id":"s%d","number":%d,"at":%q}`, change%20, change, at))
	}
	p := startSurvivor(t, k, ts, "rough", 3)
	for round := range *killsFlag {
		for partition := range int32(partitions) {
			var rows []string
			for i := range perRound {
				value := rng.IntN(100)
				if value < 10 {
					low++
				}
				rows = append(rows, row(fmt.Sprint("s", rng.IntN(20)), round*perRound+i-rng.IntN(5), value))
			}
			ts.write("killed", partition, rows...)
		}
		if round%3 == 1 { // the next kill strikes at the start, or soon after it
			time.Sleep(time.Duration(rng.IntN(1500)) * time.Millisecond)
		} else {
			least := int64(partitions * (round*perRound + rng.IntN(perRound)))
			if p.endedOr(func() bool { return ts.committed("rough", "killed") >= least }) {
				t.Fatal("the pipeline ended")
			}
		}
		if round%4 != 3 {
			_ = p.stop(syscall.SIGKILL)
			p.start()
			continue
		}
		broker := round / 4 % 3
		k.Machines[broker].Kill()
		time.Sleep(time.Duration(rng.IntN(1500)) * time.Millisecond)
		k.Machines[broker].Relaunch()
		k.Await()
	}
	// A row a day later in each partition closes all windows but its own.
	for partition := range int32(partitions) {
		ts.write("killed", partition, row("end", 24*60*60, 50))
	}
	rows := partitions * perRound * *killsFlag

	// One after the other: the cluster soon forgets the offsets of a pipeline that has nothing to read.
	finish := func(name string, p *pipeline) {
		if p.endedOr(func() bool {
			// The last rows of placed wait until nothing has come from places for a second.
			return ts.committed(name, "killed") == int64(rows+partitions) && len(ts.rows(name+"-placed")) >= low
		}) {
			t.Fatalf("the pipeline %s ended before its input", name)
		}
		if err := p.stop(syscall.SIGTERM); err != nil {
			t.Errorf("the pipeline %s ended with %v", name, err)
		}
	}
	finish("rough", p)
	finish("calm", startSurvivor(t, k, ts, "calm", 4096))
	got, want := survivorRows(ts, "rough"), survivorRows(ts, "calm")
	for output := range want {
		if len(want[output]) < 20 || !slices.Equal(got[output], want[output]) {
			t.Errorf("%s: %d rows after the kills, %d undisturbed, or others (again with -seed=%d)", output, len(got[output]), len(want[output]), seed)
		}
	}
	counted := 0
	for _, row := range want["minutes"] {
		var r struct{ N int }
		if err := json.Unmarshal([]byte(row), &r); err != nil {
			t.Fatalf("%s: %v", row, err)
		}
		counted += r.N
	}
	if counted != rows {
		t.Errorf("the windows count %d rows, want %d", counted, rows)
	}
}
