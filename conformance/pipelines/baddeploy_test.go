package pipelines

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/conformance/rig"
)

// cleaning takes the number of cents in a unit of the price.
const cleaning = `
pipeline: shop_clean
options: {state_partitions: 2, workers: 2}
sources:
  orders:
    topic: shop-orders
    schema: {id: int64, shop: int64, price: int64, at: timestamp(ms)}
    event_time: {field: at, out_of_order: 5s, idle: 5s, on_silence: wait}
operators:
  once: {from: orders, dedup: {by: [id], within: 1m}}
  priced: {from: once, map: {id: id, shop: shop, cents: price * %d, at: at}}
sinks:
  clean: {from: priced, topic: shop-clean, key: id}
`

const enriching = `
pipeline: shop_enrich
options: {state_partitions: 2, workers: 2}
sources:
  orders:
    topic: shop-clean
    schema: {id: int64, shop: int64, cents: int64, at: timestamp(ms)}
    event_time: {field: at, out_of_order: 0s, idle: 5s, on_silence: wait}
  shops:
    topic: shop-regions
    schema: {shop: int64, region: string, since: timestamp(ms)}
    event_time: {field: since, out_of_order: 0s, on_silence: wait}
    table: {key: shop, history: true}
operators:
  located: {from: {left: orders, right: shops}, join: {on: shop}}
sinks:
  located: {from: located, topic: shop-located, key: region}
`

const counting = `
pipeline: shop_count
options: {state_partitions: 2, workers: 2}
sources:
  orders:
    topic: shop-located
    schema: {region: string, cents: int64, at: timestamp(ms)}
    event_time: {field: at, out_of_order: 0s, idle: 5s, on_silence: wait}
operators:
  minutes: {from: orders, aggregate: {by: [region], window: {tumbling: 1m, lateness: 0s}, compute: {orders: count(), cents: sum(cents)}}}
  totals: {from: orders, aggregate: {by: [region], compute: {orders: count(), cents: sum(cents)}}}
sinks:
  minutes: {from: minutes, topic: shop-minutes, key: region}
  totals: {from: totals, topic: shop-totals}
`

// shopAnswers gives what the chain should, in the columns of shopResult.
const shopAnswers = `
CREATE TABLE located AS
SELECT region, price * 100 AS cents, o."at" FROM (SELECT DISTINCT * FROM 'orders.json' WHERE id >= 0) o
ASOF JOIN 'regions.json' r ON o.shop = r.shop AND o."at" >= r.since;
COPY (SELECT region, strftime(epoch_ms("at" // 60000 * 60000), '%Y-%m-%dT%H:%M:%SZ') AS window_start, count(*) AS orders, sum(cents)::BIGINT AS cents
      FROM located GROUP BY ALL) TO 'minutes.json';
COPY (SELECT region, count(*) AS orders, sum(cents)::BIGINT AS cents FROM located GROUP BY ALL) TO 'totals.json';
`

const (
	shopCount       = 5
	orderPartitions = 3
)

func TestBadDeployOnMillrace(t *testing.T) { undoBadDeploy(t, rig.StartNode(t).Brokers) }

func badDeploy(t *testing.T, k *kafka.Cluster) { undoBadDeploy(t, k.Brokers()) }

// A rewind after a bad deploy made the next pipelines count its rows twice. Here the first of three pipelines, each on
// two workers, gets a wrong price for a while.
func undoBadDeploy(t *testing.T, brokers string) {
	s := &shop{t: t, brokers: brokers, topics: newTopics(t, strings.Split(brokers, ",")), start: time.Now().Add(-time.Hour).Truncate(time.Minute)}
	for name, partitions := range map[string]int32{"orders": orderPartitions, "regions": 1, "clean": 2, "located": 3, "minutes": 1} {
		s.topics.create("shop-"+name, partitions)
	}
	s.topics.create("shop-totals", 1, "cleanup.policy", "compact")
	s.sell(3)
	s.deploy(counting)
	s.deploy(enriching)
	cleaners := s.deploy(fmt.Sprintf(cleaning, 100))
	s.awaitMinutes(2)

	s.stop(cleaners)
	deployed := time.Now()
	cleaners = s.deploy(fmt.Sprintf(cleaning, 10))
	s.sell(3)
	s.awaitMinutes(5)

	s.stop(cleaners)
	cleaners = s.deploy(fmt.Sprintf(cleaning, 100))
	s.sell(2)
	s.awaitMinutes(7)
	must(t, "pipeline", "rewind", cleaners[0].args[1], "--to", deployed.Format(time.RFC3339Nano), "--downstream", "--yes", "--brokers", brokers)
	s.sell(2)
	s.close()

	dir := t.TempDir()
	for name, lines := range map[string][]string{"orders.json": s.orders, "regions.json": s.regions} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(strings.Join(lines, "\n")), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := rig.DuckDB(t, dir, shopAnswers); err != nil {
		t.Fatal(err)
	}
	for _, sink := range []string{"minutes", "totals"} {
		answer, err := os.ReadFile(filepath.Join(dir, sink+".json"))
		if err != nil {
			t.Fatal(err)
		}
		want := s.decode(string(answer))
		rig.Until(t, func() error {
			if got := s.query(sink); !slices.Equal(got, want) {
				return fmt.Errorf("%s has\n%v\nand DuckDB\n%v", sink, got, want)
			}
			return nil
		})
	}
}

// A shop feeds the chain, and keeps its input for DuckDB.
type shop struct {
	t       *testing.T
	brokers string
	topics  *topics
	start   time.Time

	seconds         int // of event time so far
	orders, regions []string
}

// deploy starts two workers.
func (s *shop) deploy(text string) []*pipeline {
	return []*pipeline{
		startPipeline(s.t, text, "--brokers", s.brokers, "--worker", "a"),
		startPipeline(s.t, text, "--brokers", s.brokers, "--worker", "b"),
	}
}

func (s *shop) stop(workers []*pipeline) {
	for _, p := range workers {
		if err := p.stop(syscall.SIGTERM); err != nil {
			s.t.Fatal(err)
		}
	}
}

// sell writes an order for each second, up to 4 s out of order, and every seventh twice. Every shop moves twice a minute.
func (s *shop) sell(minutes int) {
	var orders [orderPartitions][]string
	var regions []string
	for end := s.seconds + 60*minutes; s.seconds < end; s.seconds++ {
		id := s.seconds
		for shop := 0; shop < shopCount && id%30 == 0; shop++ {
			regions = append(regions, s.region(shop, id))
		}
		order := s.order(id, id+4-id%5)
		orders[id%orderPartitions] = append(orders[id%orderPartitions], order)
		if id%7 == 0 {
			orders[0] = append(orders[0], order)
		}
	}
	s.write(orders, regions)
}

// close writes much later rows, so that the results of all others are due. The orders among them wait in dedup.
func (s *shop) close() {
	var orders [orderPartitions][]string
	for p := range orders {
		orders[p] = []string{s.order(-1-p, s.seconds+600)}
	}
	s.write(orders, []string{s.region(0, s.seconds+600)})
}

func (s *shop) order(id, second int) string {
	return fmt.Sprintf(`{"id":%d,"shop":%d,"price":%d,"at":%d}`, id, id/2%shopCount, 1+id%13, s.ms(second))
}

func (s *shop) region(shop, second int) string {
	return fmt.Sprintf(`{"shop":%d,"region":"r%d","since":%d}`, shop, (shop+second/30)%3, s.ms(second))
}

func (s *shop) ms(second int) int64 { return s.start.UnixMilli() + 1000*int64(second) }

func (s *shop) write(orders [orderPartitions][]string, regions []string) {
	var records []*kgo.Record
	for p, values := range orders {
		for _, v := range values {
			records = append(records, &kgo.Record{Topic: "shop-orders", Partition: int32(p), Value: []byte(v)})
		}
		s.orders = append(s.orders, values...)
	}
	// They go together, or else an idle partition could follow the others before its rows arrive.
	if err := s.topics.client.ProduceSync(s.t.Context(), records...).FirstErr(); err != nil {
		s.t.Fatal(err)
	}
	s.topics.write("shop-regions", 0, regions...)
	s.regions = append(s.regions, regions...)
}

// awaitMinutes waits until the last pipeline has closed so many minutes.
func (s *shop) awaitMinutes(minutes int) {
	s.t.Helper()
	rig.Until(s.t, func() error {
		if closed := slices.Compact(column(s.t, s.topics.rows("shop-minutes"), "window_start")); len(closed) < minutes {
			return fmt.Errorf("of %d minutes, only these are closed: %v", minutes, closed)
		}
		return nil
	})
}

// query returns the rows of a sink of the last pipeline, without those that a rewind has outdated.
func (s *shop) query(sink string) []string {
	return s.decode(must(s.t, "query", "shop_count:"+sink, "--brokers", s.brokers, "-o", "json"))
}

// A shopResult is a row of either sink.
type shopResult struct {
	Region        string
	WindowStart   time.Time `json:"window_start"`
	Orders, Cents int64
}

// decode returns lines of JSON in one spelling, sorted.
func (s *shop) decode(lines string) (rows []string) {
	for line := range strings.Lines(lines) {
		var r shopResult
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			s.t.Fatalf("row %q: %v", line, err)
		}
		rows = append(rows, fmt.Sprintln(r))
	}
	slices.Sort(rows)
	return rows
}
