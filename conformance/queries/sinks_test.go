package queries

import (
	"encoding/json"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const shop = `pipeline: shop
zone: Europe/Berlin
options: {state_partitions: 2}
sources:
  sales:
    file: growing.jsonl
    schema: {id: int64, city: string|null, price: decimal(2)|null, sold: timestamp}
    event_time: {field: sold, out_of_order: 0s}
operators:
  closed: {from: sales, aggregate: {by: city, window: {tumbling: 1d}, compute: {total: sum(price)}}}
  open: {from: sales, aggregate: {by: city, window: {tumbling: 1d}, compute: {total: sum(price)}, emit: on_change}}
sinks:
  stream: {from: closed, topic: shop-stream}
  table: {from: open, topic: shop-table}
  text: {from: open, topic: shop-text, format: {csv: {delimiter: ";"}}}
charts:
  days: {from: closed, show: line, y: total, by: city}
  sums: {from: open, show: line, compute: {total: sum(total)}, limit: 5}
  weeks: {from: open, show: line, window: 1w, compute: {total: sum(total)}}
  cities: {from: closed, show: bar, by: city, compute: {total: sum(total)}, limit: 3}
  oslo: {from: open, show: number, y: total, where: city == "Oslo"}
  newest: {from: text, show: table, limit: 10}
`

// readSinks runs the queries of a stopped pipeline's charts. Its input has grown twice, so its tables hold outdated
// results. The stream lacks the last day, which is still open.
func (s *site) readSinks(t *testing.T) {
	s.create(t, "shop-stream", 5, "delete")
	s.write(t, "shop.yaml", shop)
	all, err := os.ReadFile(filepath.Join(s.dir, "ordered.jsonl"))
	must(t, err)
	lines, data := strings.SplitAfter(string(all), "\n"), t.TempDir()
	for _, rows := range []int{1000, 2500, saleCount} {
		s.write(t, "growing.jsonl", strings.Join(lines[:rows], ""))
		s.output(t, "run", "shop.yaml", "--brokers", s.Brokers, "--data", data, "--admin-listen", "none")
	}
	const days = "select date_trunc('day', sold) window_start, city, sum(price) total from sales group by all"
	const closed = "(select * from sales where sold < (select date_trunc('day', max(sold)) from sales))"
	want := map[string]string{
		"days":   strings.Replace(days, "sales", closed, 1) + " order by 1, 2",
		"sums":   "select date_trunc('day', sold) window_start, sum(price) total from sales group by all order by 1 desc limit 5",
		"weeks":  "select date_trunc('week', sold) window_start, sum(price) total from sales group by all order by 1",
		"cities": "select city, sum(price) total from " + closed + " group by all order by 2 desc limit 3",
		"oslo":   "select window_start, total from (" + days + ") where city = 'Oslo' order by 1 desc limit 1",
		"newest": days + " order by 1 desc, 2 limit 10",
	}
	body, err := get(s.console + "/v1/pipelines/shop/outputs")
	must(t, err)
	var outputs struct {
		Charts []struct{ Name, Sink, Query string }
	}
	if must(t, json.Unmarshal([]byte(body), &outputs)); len(outputs.Charts) != len(want) {
		t.Fatalf("the outputs are %s", body)
	}
	o := &oracle{site: s}
	for _, c := range outputs.Charts {
		params, err := url.ParseQuery(c.Query)
		must(t, err)
		o.expect(t, c.Name, s.overHTTP(t, "shop:"+c.Sink, params), "Europe/Berlin", want[c.Name])
	}
	o.check(t)
}
