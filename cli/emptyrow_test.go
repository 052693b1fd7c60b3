package cli

import (
	"strings"
	"testing"
)

// countsOfShops is empty until the end of the input closes the day.
const countsOfShops = `
  daily: {from: sales, aggregate: {by: [shop], window: {tumbling: 1d}, compute: {total: sum(amount)}}}
  latest: {from: daily, table: shop}
  counts: {from: latest, aggregate: {compute: {shops: count(), none: count() where total < 0, sum: 'sum(total) ?? 0'}}}
`

// A share of a table's count stopped every start with "division by zero", since the table begins empty.
func TestRowForAnEmptyTableMayFail(t *testing.T) {
	const other = "  other: {from: sales, aggregate: {by: [shop], compute: {shops: count()}}}\n"
	for name, rest := range map[string]string{
		"set":       "  result: {from: counts, set: {x: 8 / shops}}",
		"filter":    "  some: {from: counts, filter: 8 / shops > 0}\n  result: {from: some, map: {x: 8}}",
		"computed":  "  twice: {from: counts, map: {d: sum * 2}}\n  result: {from: twice, map: {x: 64 / d}}",
		"aggregate": "  result: {from: counts, aggregate: {compute: {x: sum(8 / shops)}}}",
		"changes":   "  news: {from: counts, changes: {}}\n  result: {from: news, aggregate: {compute: {x: max(8 / shops)}}}",
		"join": other + "  both: {from: {left: other, right: counts}, join: {on: [], prefix: all_}}\n" +
			"  result: {from: both, map: {shop: shop, x: 8 * shops / all_shops}}",
		"where": other + "  both: {from: {left: other, right: counts}, join: {on: [], prefix: all_, where: shops / all_shops > 0}}\n" +
			"  result: {from: both, map: {shop: shop, x: 8}}",
	} {
		t.Run(name, func(t *testing.T) {
			j := newTableOfSales(t)
			j.write("a.log", saleAt("09:00", 4))
			o := j.runOnce(countsOfShops + rest)
			j.endsWith(o, `"x":8`)
			o.want(t, exitOK, "the row for an empty table has no result", " 0 errors")
		})
	}
}

// A refresh and a rebuild take that row from the state.
func TestRowForAnEmptyTableMayFailAfterAnEdit(t *testing.T) {
	j := newTableOfSales(t)
	j.write("a.log", saleAt("09:00", 4))
	j.endsWith(j.runOnce(countsOfShops+"  result: {from: counts, map: {x: shops}}"), `"x":1`)
	j.endsWith(j.runOnce(countsOfShops+"  result: {from: counts, map: {x: int(8 / shops)}}", "--rebuild-state", "all"), `"x":8`)
	const summed = "  share: {from: counts, map: {x: int(6 / shops)}}\n  result: {from: share, aggregate: {compute: {x: sum(x)}}}"
	j.endsWith(j.runOnce(countsOfShops+summed, "--rebuild-state", "all", "--drop-state", "out"), `"x":6`)
}

func TestOtherFailuresBehindAnAggregateStopTheRun(t *testing.T) {
	j := newTableOfSales(t)
	j.write("a.log", saleAt("09:00", 4))
	const besideEmpty = `
  shops: {from: sales, table: shop}
  refunds: {from: shops, filter: amount < 0}
  counts: {from: refunds, aggregate: {compute: {n: count()}}}
  both: {from: {left: shops, right: counts}, join: {on: []}}
  result: {from: both, set: {x: int(shop)}}`
	for _, operators := range []string{countsOfShops + "  result: {from: counts, set: {x: shops / none}}", besideEmpty} {
		o := millrace(t, "", "run", j.version(operators), "--data", t.TempDir(), "--listen", "none", "--admin-listen", "none")
		if o.status == exitOK || !strings.Contains(o.stderr, "to set such rows aside") {
			t.Errorf("%s\nends with %d:\n%s", operators, o.status, o.stderr)
		}
	}
}
