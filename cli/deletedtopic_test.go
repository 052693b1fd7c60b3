package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// backedUp is a cluster with backups and a pipeline, in which topics get deleted.
type backedUp struct {
	*testing.T
	node         *member
	bucket, yaml string
	totals       map[string]int // as the pipeline should have them
}

func newBackedUp(t *testing.T, nodes int, yaml string) *backedUp {
	parallelCluster(t)
	b := &backedUp{T: t, bucket: t.TempDir(), yaml: file(t, "shop.yaml", yaml), totals: map[string]int{}}
	flags := func() []string {
		return []string{"server", "--node-listen", ownAddress(t), "--tier", b.bucket, "--config", "log.retention.check.interval.ms=500"}
	}
	b.node = startMember(t, t.TempDir(), flags()...)
	for range nodes - 1 {
		startMember(t, t.TempDir(), append(flags(), "--join", b.do("cluster invite"))...)
	}
	b.do(fmt.Sprint("cluster wait --nodes ", nodes))
	b.do("topic create orders --partitions 2")
	testwait.For(t, func() error {
		if o := b.node.ask(t, "", "config set broker backup.interval.ms=1000"); o.status != 0 {
			return fmt.Errorf("%+v", o)
		}
		return nil
	})
	return b
}

func (b *backedUp) do(command string) string {
	b.Helper()
	o := b.node.ask(b.T, "", command)
	o.want(b.T, 0)
	return o.stdout
}

// order writes one record for each of some cities to each partition.
func (b *backedUp) order(cities, amount int) {
	var lines strings.Builder
	for city := range cities {
		fmt.Fprintf(&lines, `{"city":"c%d","amount":%d}`+"\n", city, amount)
		b.totals[fmt.Sprint("c", city)] += 2 * amount
	}
	for partition := range 2 {
		b.node.ask(b.T, lines.String(), fmt.Sprint("produce orders -p ", partition)).want(b.T, 0)
	}
}

func (b *backedUp) work(name string, flags ...string) *background {
	return start(b.T, append([]string{"run", b.yaml, "--brokers", b.node.addr, "--data", filepath.Join(filepath.Dir(b.yaml), name), "--worker", name}, flags...)...)
}

func (b *backedUp) untilExact(worker *background) {
	b.Helper()
	worker.waitFor(b.T, fmt.Sprint("the totals ", b.totals), func() bool {
		last, got := map[string]string{}, map[string]int{}
		for line := range strings.Lines(b.node.ask(b.T, "", "consume totals --keys").stdout) {
			key, value, _ := strings.Cut(line, "\t")
			last[key] = value
		}
		for _, value := range last {
			var row struct {
				City  string
				Total int
			}
			if json.Unmarshal([]byte(value), &row) == nil && row.City != "" {
				got[row.City] = row.Total
			}
		}
		return maps.Equal(got, b.totals)
	})
}

// backUp returns the --at of a backup that is newer than the call.
func (b *backedUp) backUp() string {
	var info struct{ Backup struct{ Time time.Time } }
	since := time.Now()
	b.node.waitFor(b.T, "a backup", func() bool {
		return json.Unmarshal([]byte(b.do("cluster info -o json")), &info) == nil && info.Backup.Time.After(since)
	})
	return info.Backup.Time.Format(time.RFC3339Nano)
}

// bringBack runs the guide's restore, server and import.
func (b *backedUp) bringBack(topic, at string) {
	b.Helper()
	page, err := os.ReadFile("../docs/guide/backup.md")
	_, section, _ := strings.Cut(string(page), "## Bring back a deleted topic")
	section = strings.NewReplacer("--data drill", "--data "+b.TempDir(), "bucket", b.bucket, "orders", topic, "$deleted", at, "127.0.0.1:9093", ownAddress(b.T)).Replace(section)
	steps := regexp.MustCompile(`(?m)^\$ millrace (.*?)( 2>.*)?$`).FindAllStringSubmatch(section, 3)
	if len(steps) != 3 {
		b.Fatalf("backup.md lacks the steps: %v", err)
	}
	millrace(b.T, "", strings.Fields(steps[0][1])...).want(b.T, 0, "1 topic,")
	drill := start(b.T, strings.Fields(steps[1][1])...)
	drill.until(b.T, "listening on")
	b.do(steps[2][1])
	drill.stop(b.T)
}

const totalsPerCity = `pipeline: shop
options: {workers: 2}
sources: {orders: {topic: orders, schema: {city: string, amount: int64}}}
operators:
  per_city: {from: orders, aggregate: {by: [city], compute: {total: sum(amount)}}}
  owing: {from: per_city, filter: total != 0}
sinks: {totals: {from: owing, topic: totals}}
`

// A topic that came back from a backup had a new ID, so its pipeline refused to start. The --accept-gap that it
// offered counted every record twice.
func TestGuideBringsBackADeletedTopic(t *testing.T) {
	b := newBackedUp(t, 3, totalsPerCity)
	deleteUnder := func(workers ...*background) {
		untilOutput(t, "2 shards", "pipeline", "status", "shop", "--brokers", b.node.addr)
		b.do("topic delete orders")
		for _, w := range workers {
			if status := w.status(t); status != 1 {
				t.Fatalf("status %d without the topic: %s", status, w.stderr.String())
			}
		}
	}
	first, second := b.work("a"), b.work("b")
	b.order(8, 1)
	b.untilExact(first)
	at := b.backUp()
	deleteUnder(first, second)
	b.node.until(t, `"deleted a topic" `)
	b.bringBack("orders", at)
	b.order(8, 10)
	first, second = b.work("a"), b.work("b")
	b.untilExact(first)
	rebuild := "plan --rebuild-state all " + file(t, "edited.yaml", strings.Replace(totalsPerCity, "[city]", "[city, amount]", 1))
	b.do(rebuild) // no input is missing

	// Now the backup lacks records that were read, and more new ones take their offsets.
	at = b.backUp()
	b.order(4, 100)
	b.untilExact(first)
	deleteUnder(first, second)
	b.bringBack("orders", at)
	b.order(8, 1000)
	b.node.ask(t, "", "plan "+b.yaml).want(t, 1, "restored without records", "16 to 19", "--accept-gap")
	first = b.work("a", "--accept-gap")
	b.untilExact(first)
	first.stop(t)
	b.order(8, 10000)
	b.untilExact(b.work("a"))
	b.node.ask(t, "", rebuild).want(t, 1, "topic orders was deleted")
}

func TestRestoredSinkLosesRowsThatWereDeletedSince(t *testing.T) {
	b := newBackedUp(t, 1, totalsPerCity)
	worker := b.work("a")
	b.order(3, 1)
	b.untilExact(worker)
	at := b.backUp()
	b.order(1, -1)
	delete(b.totals, "c0")
	b.untilExact(worker)
	worker.stop(t)
	b.do("topic delete totals")
	b.bringBack("totals", at)
	b.untilExact(b.work("a"))
}

// A producer has created the name again, and the pipeline has moved on to that topic.
func TestRestoredTopicIsNotCountedAgainAfterAnother(t *testing.T) {
	b := newBackedUp(t, 1, totalsPerCity)
	catchUp := func(flags ...string) {
		worker := b.work("a", flags...)
		b.untilExact(worker)
		worker.stop(t)
	}
	b.order(3, 1)
	catchUp()
	at := b.backUp()
	b.do("topic delete orders")
	b.do("topic create orders --partitions 2")
	b.order(1, 10)
	catchUp("--accept-gap")
	b.do("topic delete orders")
	b.bringBack("orders", at)
	b.order(3, 100)
	b.node.ask(t, "", "plan "+b.yaml).want(t, 1, "must skip all restored records")
	catchUp("--accept-gap")
}
