package main

import (
	"context"
	"strings"
)

// A work is a pipeline over input as people have it. It is compared with filter and map over tidy
// bids.
type work struct {
	name   string
	stream stream
	comparison
	// fewer divides the number of events, if they are large.
	fewer int
	// auctions adds a source of that name, a table.
	auctions bool
}

var works = []work{
	{name: "json_optional", stream: sparseBids, comparison: comparison{yaml: optional.Replace(filterMapYAML)}},
	{name: "json_any_order", stream: shuffledBids, comparison: comparison{yaml: filterMapYAML}},
	{name: "json_2kb", stream: largeBids, comparison: comparison{yaml: filterMapYAML}, fewer: 4},
	onOrders("json_orders", `status == "paid" and total > 100`, "total * 2"),
	onOrders("list_any", "any(items, .qty > 100)", "total"),
	onOrders("list_filter", `status == "paid"`, "len(filter(items, .price > 50))"),
	onOrders("list_map", `status == "paid"`, "float(max(map(items, .qty * .price)))"),
	onOrders("list_sum", "float(sum(items, .qty * .price)) > 1500", "total"),
	{name: "text_web_log", stream: requests, comparison: comparison{yaml: webLogYAML}, fewer: 2},
	{name: "text_matches", stream: requests, comparison: comparison{yaml: matchesYAML}, fewer: 2},
	onTable("table_top", `
  slim: {from: bids, map: {auction: auction, bidder: bidder, price: price}}
  out_rows: {from: slim, top: {rows: 3, by: [auction], order: price desc}}`),
	onTable("table_on_change", `
  out_rows:
    from: bids
    aggregate: {by: [auction], window: {tumbling: 10s, lateness: 0s}, compute: {bids: count(), total: sum(price)}, emit: on_change}`),
	onTable("table_join", `
  slim: {from: bids, map: {auction: auction, bidder: bidder, price: price}}
  latest: {from: slim, table: {key: bidder}}
  out_rows: {from: {left: latest, right: auctions}, join: {on: {left: auction, right: id}}}`),
}

var optional = strings.NewReplacer(
	"category: int64", "category: int64|null", "bidder: int64", "bidder: int64|null",
	"url: string", "url: string|null", "extra: string", "extra: string|null", "hot: bool", "hot: bool|null")

// onOrders filters orders and writes a value of each.
func onOrders(name, filter, value string) work {
	yaml := strings.NewReplacer("FILTER", filter, "VALUE", value).Replace(ordersYAML)
	return work{name: name, stream: orders, comparison: comparison{yaml: yaml}, fewer: 2}
}

const ordersYAML = `
pipeline: %s
sources:
  orders:
    topic: %s
    format: json
    schema:
      id: int64
      at: timestamp(ms)
      status: string
      shop: int64
      customer: {id: int64, name: string, email: string|null, country: string}
      coupon: string|null
      items: [{sku: string, name: string, qty: int64, price: float64}]
      total: decimal(2)
      gift: bool|null
    event_time: {field: at, out_of_order: 1s, idle: never}
operators:
  some:
    from: orders
    filter: FILTER
  slim:
    from: some
    map:
      id: id
      country: customer.country
      coupon: coupon
      value: VALUE
sinks:
  out: {from: slim, topic: %s, format: json}
`

// webLogYAML has the expressions of examples/web-log.
const webLogYAML = `
pipeline: %s
sources:
  log:
    topic: %s
    format: lines
    event_time:
      expr: |
        parse_time(regex_extract(line, '\\[([^\\]]+)\\]'), "02/Jan/2006:15:04:05 -0700")
      out_of_order: 1s
      idle: never
operators:
  requests:
    from: log
    map:
      status: int(regex_extract(line, '" (\\d{3}) '))
      ms: float(regex_extract(line, '[\\d.]+$', 0)) * 1000
  totals:
    from: requests
    aggregate:
      window: {tumbling: 1s, lateness: 0s}
      compute:
        requests: count()
        errors: count() where status >= 500
        p95_ms: p95(ms)
sinks:
  out: {from: totals, topic: %s, format: json}
`

const matchesYAML = `
pipeline: %s
sources:
  log: {topic: %s, format: lines}
operators:
  robots:
    from: log
    filter: line matches "(?i)bot|crawler|spider"
sinks:
  out: {from: robots, topic: %s, format: json}
`

// onTable makes a table, out_rows, of bids.
func onTable(name, operators string) work {
	yaml := strings.Replace(verbYAML, "OPERATORS", operators, 1) + "options: {state_memory: 4GiB}\n"
	return work{name: name, stream: bids, comparison: comparison{yaml: yaml, table: true}, auctions: strings.Contains(operators, "auctions")}
}

func (w work) run(ctx context.Context, b *fixture) error {
	subject, err := w.side(ctx, b)
	if err != nil {
		return err
	}
	if b.twin != nil {
		return b.compare(subject)
	}
	tidy, err := b.input(ctx, bids, b.rows)
	if err != nil {
		return err
	}
	base := comparison{yaml: filterMapYAML}.millrace(ctx, b, "tidy bids", tidy, b.rows, exactlyOnce, &outputChecker{b: b})
	base.profile = false
	return b.compare(subject, base)
}

// side writes the work's input and returns the side that runs it.
func (w work) side(ctx context.Context, b *fixture) (side, error) {
	n := b.rows / max(w.fewer, 1)
	input, err := b.input(ctx, w.stream, n)
	if err != nil {
		return side{}, err
	}
	if w.auctions {
		if w.comparison, err = w.withAuctions(ctx, b); err != nil {
			return side{}, err
		}
	}
	return w.millrace(ctx, b, "millrace", input, n, exactlyOnce, &outputChecker{b: b, table: w.table}), nil
}

func workScenarios() []scenario {
	var all []scenario
	for _, w := range works {
		all = append(all, scenario{w.name, w.run})
	}
	return all
}
