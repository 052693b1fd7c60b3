package cli

import (
	"strings"
	"testing"
)

// A lookup became a regular join. The rebuild of the total behind it was refused for a gap, although all input was there.
func TestALookupBecomesARegularJoin(t *testing.T) {
	n := newNamesake(t)
	const lookup = namesakeHead + `  users: {topic: {name: users, end: latest}, schema: {user: int64}, table: user}
operators:
  known: {from: {left: orders, right: users}, join: {on: {left: id, right: user}, lookup: true}}
  total: {from: known, aggregate: {compute: {n: count()}}}
sinks:
  out: {from: total, topic: total}
`
	millrace(t, `1 {"user":1}`, "produce", "users", "-K", " ", "--brokers", n.addr).want(t, 0)
	n.order("1", "2")
	n.run("shop.yaml", lookup).want(t, 0)
	millrace(t, `2 {"user":2}`, "produce", "users", "-K", " ", "--brokers", n.addr).want(t, 0)
	n.run("shop.yaml", strings.Replace(lookup, "lookup:", "regular:", 1), "--rebuild-state", "all").want(t, 0)
	n.command("query", "SELECT n FROM 'shop:out'").wantWithout(t, `{"n":2}`, "incomplete")
}
