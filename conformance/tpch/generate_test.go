//go:build unix

package tpch

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The number of possible keys. Columns have few different values, so that so little data answers every query.
const (
	nations       = 6
	suppliers     = 120
	customers     = 600
	parts         = 400
	orders        = 3000
	offersPerPart = 4
	linesPerOrder = 6
)

// partitions is the number of partitions of each table's topic.
const partitions = 2

type row = map[string]any

// A table has a place for each key, which is nil while the key has no row.
type table struct {
	name  string
	fixed bool // it always has all its rows
	rows  []row
	draw  func(place int) row
}

// A database draws rows and their changes. It has no foreign keys, so a delete leaves rows without a match.
type database struct {
	*rand.Rand
	tables []table
}

func newDatabase(seed uint64) *database {
	d := &database{Rand: rand.New(rand.NewPCG(seed, 0))}
	d.tables = []table{
		{"regions", true, make([]row, 2), func(i int) row { return row{"region_id": i, "region": []string{"north", "south"}[i]} }},
		{"nations", true, make([]row, nations), d.nation},
		{"suppliers", false, make([]row, suppliers), d.supplier},
		{"customers", false, make([]row, customers), d.customer},
		{"parts", false, make([]row, parts), d.part},
		{"offers", false, make([]row, parts*offersPerPart), d.offer},
		{"orders", false, make([]row, orders), d.order},
		{"lines", false, make([]row, orders*linesPerOrder), d.line},
	}
	return d
}

// A round gives the chance of each kind of change, in percent of the keys that it can apply to.
type round struct {
	name                      string
	inserts, updates, deletes int
}

// play changes the tables, and returns the changes as Debezium's records.
func (d *database) play(r round) (records []*kgo.Record) {
	for _, t := range d.tables {
		for i, before := range t.rows {
			var op string
			switch chance := d.IntN(100); {
			case before == nil && (t.fixed || chance < r.inserts):
				op, t.rows[i] = "c", t.draw(i)
			case before != nil && chance < r.updates:
				op, t.rows[i] = "u", d.mix(before, t.draw(i))
			case before != nil && !t.fixed && chance < r.updates+r.deletes:
				op, t.rows[i] = "d", nil
			default:
				continue
			}
			value, _ := json.Marshal(row{"op": op, "before": before, "after": t.rows[i]}) // only numbers and text
			records = append(records, &kgo.Record{Topic: t.name, Partition: int32(i % partitions), Value: value})
		}
	}
	return records
}

// mix gives about half of the columns of a new row their old values.
func (d *database) mix(old, now row) row {
	for _, name := range slices.Sorted(maps.Keys(old)) {
		if d.IntN(2) == 0 {
			now[name] = old[name]
		}
	}
	return now
}

func (d *database) nation(i int) row {
	region := i // so that neither is empty
	if i >= 2 {
		region = d.IntN(2)
	}
	return row{"nation_id": i, "nation": fmt.Sprint("nation ", i), "region_id": region}
}

func (d *database) supplier(i int) row {
	return row{"supplier_id": i, "supplier": fmt.Sprint("supplier ", i), "supplier_nation": d.IntN(nations), "credit": d.cents(-100_000, 900_000),
		"review": d.pick("prompt", "fair prices", "late, but not often", "often a week late")}
}

func (d *database) customer(i int) row {
	return row{"customer_id": i, "customer": fmt.Sprint("customer ", i), "customer_nation": d.IntN(nations), "balance": d.cents(-100_000, 900_000),
		"phone": strconv.Itoa(10_000_000 + d.IntN(8_000_000)), "segment": d.pick("retail", "trade", "public")}
}

func (d *database) part(i int) row {
	colours := []string{"green", "red", "blue", "grey", "white", "black"}
	return row{"part_id": i, "part": d.pick(colours...) + " on " + d.pick(colours...), "brand": d.pick("a", "b", "c", "d"), "size": 1 + d.IntN(6),
		"kind": d.pick("plain ", "fine ", "sale ") + d.pick("oak", "ash"), "packing": d.pick("bag", "box", "crate", "drum")}
}

func (d *database) offer(i int) row {
	part := i / offersPerPart
	return row{"part_id": part, "supplier_id": supplierOf(part, i%offersPerPart), "stock": d.IntN(80), "cost": d.cents(1000, 1010)} // some costs tie
}

func (d *database) order(i int) row {
	return row{"order_id": i, "customer_id": d.IntN(customers * 2 / 3), "order_status": d.pick("open", "done"), "total": d.cents(100, 9_000_000),
		"ordered": d.date(i, 0, 10), "priority": 1 + d.IntN(5), "note": d.pick("", "ring twice", "wrap, no gift", "a gift, please wrap it")}
}

func (d *database) line(i int) row {
	order, part := i/linesPerOrder, d.IntN(parts)
	return row{"order_id": order, "line": i % linesPerOrder, "part_id": part, "supplier_id": supplierOf(part, d.IntN(offersPerPart)),
		"quantity": 1 + d.IntN(50), "price": d.cents(100, 2_000_000), "discount": d.cents(0, 10), "tax": d.cents(0, 8),
		"returned": d.pick("yes", "no", "asked"), "line_status": d.pick("open", "done"),
		"shipped": d.date(order, 10, 60), "promised": d.date(order, 40, 120), "received": d.date(order, 60, 80),
		"carrier": d.pick("air", "post", "barge", "rail"), "handover": d.pick("door", "depot")}
}

// supplierOf returns the supplier of a part's nth offer.
func supplierOf(part, n int) int { return (part + n*(1+part%29)) % suppliers }

func (d *database) pick(from ...string) string { return from[d.IntN(len(from))] }

func (d *database) cents(least, most int) json.Number {
	return json.Number(fmt.Sprintf("%.2f", float64(least+d.IntN(most-least+1))/100))
}

// date returns a date some days after an order's place in the years 2022 to 2024.
func (d *database) date(order, least, most int) string {
	return time.Date(2022, 1, 1+order*3*365/orders+least+d.IntN(most-least+1), 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
}
