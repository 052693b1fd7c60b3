package cli

import (
	"strings"
	"testing"
)

// A second till's file filled a gap in which the total had expired, and nothing said that one run gives another table.
func TestNewFileBehindExpiredKeys(t *testing.T) {
	const totals = "  result: {from: sales, aggregate: {by: [shop], expire: 1h, compute: {n: sum(amount)}}}"
	j := newTableOfSales(t)
	j.write("a.log", saleAt("09:00", 100), saleAt("10:30", 20))
	j.endsWith(j.runOnce(totals), `"n":20`)
	j.write("a.log", saleAt("09:00", 100), saleAt("10:30", 20), saleAt("10:10", 1))
	o := j.runOnce(totals)
	if j.endsWith(o, `"n":21`); strings.Contains(o.stderr, "expired") {
		t.Errorf("a file that has only grown is warned of:\n%s", o.stderr)
	}
	j.write("b.log", saleAt("09:45", 3), saleAt("10:30", 0))
	o = j.runOnce(totals)
	o.want(t, exitOK, "from 2026-01-01T09:45:00Z on", "can differ from that of one run")
	j.rewindAsAdvised(o)
	j.endsWith(j.runOnce(totals), `"n":124`)
}
