package millrace_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace"
)

func init() {
	millrace.Aggregate("shares", millrace.Agg[int, int, int]{
		Add:    func(sum *int, n int) { *sum += 12 / n },
		Merge:  func(sum *int, other int) { *sum += other },
		Result: func(sum int) int { return sum },
	}, millrace.Doc("Adds up twelfths."))
}

func TestAggregatePanicIsAnErrorRow(t *testing.T) {
	t.Parallel()
	type result struct{ Rows, Shares int }
	p := open(t, `
pipeline: shares
sources:
  orders: {app: {}, schema: {shop: string, cents: int64}}
operators:
  total: {from: orders, on_error: route, aggregate: {compute: {rows: count(), shares: shares(cents)}}}
sinks:
  out: {from: total, app: {}}
  bad: {from: errors, app: {}}
`)
	results, failures := listen[result](t, p, "out"), listen[errorRow](t, p, "bad")
	start(t, p)
	succeeds(t, millrace.Send(t.Context(), p, "orders", sale{"a", 3}, sale{"a", 0}, sale{"b", 0}, sale{"c", 6}))
	same(t, receive(t, results).Row, result{2, 6})
	for range 2 {
		same(t, receive(t, failures).Row, errorRow{"total", "shares: panic in Add: runtime error: integer divide by zero"})
	}
}

func TestCommandsKnowAggregates(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"shares", "aggregate"} {
		if out, _ := command(t, "", "list", name); !strings.Contains(out, "shares(value)") || !strings.Contains(out, "Adds up twelfths.") {
			t.Errorf("list %s:\n%s", name, out)
		}
	}
	yaml := strings.Replace(shopTotals, "sum(cents)", "shares(shop)", 1)
	if out, status := command(t, yaml, "lint", "-"); status == 0 || !strings.Contains(out, "is string, which does not fit Go's int") {
		t.Error(out)
	}
}

func TestRegisteringAnAggregateTwicePanics(t *testing.T) {
	defer func() {
		same(t, fmt.Sprint(recover()), `millrace.Aggregate("shares"): an aggregate function named shares exists already`)
	}()
	millrace.Aggregate("shares", millrace.Agg[int, int, int]{Add: func(*int, int) {}, Merge: func(*int, int) {}, Result: func(int) int { return 0 }})
}
