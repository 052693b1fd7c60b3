package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestBurstsCommitInSteps: when all prices changed, the operator behind a join had to hold every result until
// the epoch ended, and the run stopped with "state memory is used up", although no row had many partners.
func TestBurstsCommitInSteps(t *testing.T) {
	testseed.Slow(t)
	const partners = 10
	keys := 100
	if testing.Short() { // for the race detector; the burst is still over three times the memory
		keys = 30
	}
	const pipeline = `pipeline: shop
options: {state_memory: 4MiB, state_partitions: 2}
sources:
  orders: {file: DIR/orders.jsonl, format: debezium, schema: {id: int64, product: int64, note: string}, table: {key: id}}
  products: {file: DIR/products.jsonl, format: debezium, schema: {sku: int64, price: int64}, table: {key: sku}}
operators:
  priced: {from: {left: orders, right: products}, join: {on: {left: product, right: sku}, prefix: p_}}
  again: {from: priced, table: {key: id}}
  total: {from: again, aggregate: {compute: {revenue: sum(p_price), longest: max(len(note))}}}
sinks:
  out: {from: total, file: DIR/out.csv, format: {csv: {header: false}}}
`
	// Not parallel: it needs seconds of processor time, and would share them with fifteen other tests.
	j := editedJob{changingJob{t, t.TempDir(), pipeline}}
	var orders, products []string
	for i := range keys * partners {
		orders = append(orders, fmt.Sprintf(`{"op":"c","after":{"id":%d,"product":%d,"note":"%s"}}`, i, i%keys, strings.Repeat("x", 50_000)))
	}
	j.write("orders.jsonl", orders...)
	for price := 1; price <= 2; price++ {
		for i := range keys {
			products = append(products, fmt.Sprintf(`{"op":"u","after":{"sku":%d,"price":%d}}`, i, price))
		}
		j.write("products.jsonl", products...)
		j.do("run", "").want(t, exitOK)
		j.wantLast("out.csv", fmt.Sprintf("set,%d,50000", price*keys*partners))
	}
}

// TestEpochsFitAChainOfTables: an epoch read until its first table had taken half of the memory. The other tables
// then copied those rows, and the run stopped with "state memory is used up".
func TestEpochsFitAChainOfTables(t *testing.T) {
	testseed.Slow(t)
	const rows, tables = 250, 10
	pipeline := `pipeline: chain
options: {state_memory: 48MiB, state_partitions: 2, epoch_max: 1m}
sources:
  t0: {file: DIR/in.jsonl, format: debezium, schema: {id: int64, note: string}, table: {key: id}}
operators:
`
	for i := range tables {
		pipeline += fmt.Sprintf("  t%d: {from: t%d, table: {key: id}}\n", i+1, i)
	}
	pipeline += fmt.Sprintf(`  total: {from: t%d, aggregate: {compute: {letters: sum(len(note))}}}
sinks:
  out: {from: total, file: DIR/out.csv, format: {csv: {header: false}}}
`, tables)
	j := editedJob{changingJob{t, t.TempDir(), pipeline}}
	var in []string
	for i := range rows {
		in = append(in, fmt.Sprintf(`{"op":"c","after":{"id":%d,"note":"%s"}}`, i, strings.Repeat("x", 50_000)))
	}
	j.write("in.jsonl", in...)
	j.do("run", "").want(t, exitOK)
	j.wantLast("out.csv", fmt.Sprint("set,", rows*50_000))
}
