package cli

import (
	"strings"
	"testing"
)

func TestLintOfALookupInItsOwnTable(t *testing.T) {
	const windowed = "  w: {from: sales, aggregate: {by: [shop], window: {tumbling: 1h}, compute: {n: count()}}}\n"
	j := newTableOfSales(t)
	j.text = strings.Replace(j.text, `file: "DIR/*.log"`, "topic: sales", 1)
	for _, c := range []struct{ before, stream, join, want string }{
		{"  t: {from: sales, aggregate: {by: [shop], compute: {n: count()}}}", "sales", "", ""},
		{"  t: {from: sales, aggregate: {by: [shop], compute: {n: count()}}}", "sales", ", keep: unmatched", "use dedup"},
		{"  f: {from: sales, filter: amount > 9}\n  t: {from: f, aggregate: {by: [shop]}}", "sales", ", keep: unmatched", ""},
		{"  t: {from: sales, aggregate: {by: [shop], expire: 1h, compute: {n: count()}}}", "sales", "", "write regular: true instead"},
		{windowed + "  t: {from: w, table: shop}", "sales", "", "write regular: true instead"},
		{windowed + "  t: {from: w, table: shop}", "sales", ", regular: true", ""},
		{windowed + "  t: {from: w, aggregate: {by: [shop], compute: {most: max(n)}}}", "w", "", ""},
	} {
		if !strings.Contains(c.join, "regular") {
			c.join += ", lookup: true"
		}
		operators := c.before + "\n  result: {from: {left: " + c.stream + ", right: t}, join: {on: shop" + c.join + "}}"
		o := millrace(t, "", "lint", j.version(operators))
		if said := o.stdout + o.stderr; o.status != exitOK || strings.Contains(said, "[own-table]") != (c.want != "") || !strings.Contains(said, c.want) {
			t.Errorf("want %q for\n%s\n%s", c.want, operators, said)
		}
	}
}

// The backfill of an operator behind such a lookup gives it every row once, and the next run adds to that.
func TestRebuildBehindALookupInItsOwnTable(t *testing.T) {
	const joined = `
  seen: {from: sales, aggregate: {by: [amount], compute: {times: count()}}}
  joined: {from: {left: sales, right: seen}, join: {on: amount}}
`
	j := newTableOfSales(t)
	j.write("a.log", saleAt("09:00", 1), saleAt("09:01", 2))
	j.endsWith(j.runOnce(joined+"  result: {from: joined, aggregate: {compute: {n: count()}}}"), `"n":2`)
	j.write("a.log", saleAt("09:00", 1), saleAt("09:01", 2), saleAt("09:02", 4))
	j.endsWith(j.runOnce(joined+"  result: {from: joined, aggregate: {compute: {n: sum(amount * times)}}}", "--rebuild-state", "all", "--drop-state", "out"), `"n":7`)
}
