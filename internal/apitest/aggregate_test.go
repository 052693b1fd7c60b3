package apitest_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

func init() {
	millrace.Aggregate("shares", millrace.Agg[int, int, int]{
		Add:    func(sum *int, n int) { *sum += twelfths(n) },
		Merge:  func(sum *int, other int) { *sum += other },
		Result: func(sum int) int { return sum },
	}, millrace.Doc("Adds up twelfths."))
	larger := func(most *millrace.Decimal, d millrace.Decimal) {
		if d.Units > most.Units {
			*most = d
		}
	}
	millrace.Aggregate("dearest", millrace.Agg[millrace.Decimal, millrace.Decimal, millrace.Decimal]{
		Add: larger, Merge: larger, Result: func(most millrace.Decimal) millrace.Decimal { return most },
	})
}

func twelfths(n int) int { return 12 / n }

var lineNumbers = regexp.MustCompile(`:\d+`)

func TestAggregateKeepsThePlacesOfItsArgument(t *testing.T) {
	type row struct {
		Rate millrace.Decimal `millrace:",scale=4"`
	}
	most := row{millrace.Decimal{Units: 99999, Scale: 4}}
	got, err := millrace.Try[row](`
pipeline: p
sources:
  in: {app: {}, schema: {rate: decimal(4)}}
operators:
  a: {from: in, aggregate: {compute: {rate: dearest(rate)}}}
sinks:
  out: {from: a, app: {}}
`, most, row{millrace.Decimal{Units: 1}})
	succeeds(t, err)
	same(t, got, []row{most})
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
	same(t, testwait.Receive(t, "a result", results).Row, result{2, 6})
	for range 2 {
		got := testwait.Receive(t, "an error row", failures).Row
		got.Cause = lineNumbers.ReplaceAllString(got.Cause, "")
		same(t, got, errorRow{"total", "shares: Add: panic at aggregate_test.go, called from aggregate_test.go: runtime error: integer divide by zero"})
	}
}

func TestCommandsKnowAggregates(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"shares", "aggregate"} {
		if out, _ := command(t, "", "list", name); !strings.Contains(out, "shares(value)") || !strings.Contains(out, "Adds up twelfths.") {
			t.Errorf("list %s:\n%s", name, out)
		}
	}
	if out, _ := command(t, "", "eval", "shares(1)"); !strings.Contains(out, "shares over rows belongs in the compute") {
		t.Error(out)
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
