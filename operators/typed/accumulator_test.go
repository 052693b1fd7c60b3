package typed

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

const costRows = 4096

// adding returns a function that gives a tumbling aggregate one batch.
func adding(t testing.TB, keys int, calls ...string) func() {
	c := computing(t, tumbling("1s"), calls...)
	b := &columnar.Batch{Schema: c.Schema, Rows: costRows, EventTime: make([]int64, costRows), Keys: &columnar.Keys{}}
	rng := rand.New(rand.NewPCG(1, 2))
	for _, column := range c.Schema.Columns {
		buffer := columnar.NewBuffer(column.Type, costRows)
		for range costRows {
			if column.Name == "k" {
				buffer.AppendString(fmt.Sprint("key-", rng.IntN(keys)))
			} else {
				buffer.AppendInt64(rng.Int64N(1000))
			}
		}
		b.Cols = append(b.Cols, buffer.Array())
	}
	new(columnar.KeyEncoder).Encode(b, []int{0}, 1, b.Keys)
	op, err := c.Plan(t).New()
	if err == nil {
		err = op.Open(&operators.Context{State: statestore.NewScratch(1)})
	}
	if err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := op.Process(0, b, struct{ operators.Output }{}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAggregateAllocatesNothingPerRow(t *testing.T) {
	builtin := testing.AllocsPerRun(10, adding(t, 100, "sum(a)"))
	if own := testing.AllocsPerRun(10, adding(t, 100, "own_sum(a)", "wide_sum(a)")); own > builtin {
		t.Errorf("%v allocations per batch, and sum has %v", own, builtin)
	}
	if own := testing.AllocsPerRun(10, adding(t, 100, "own_terms(a, b, c)")); own > costRows/32 {
		t.Errorf("%v allocations per batch with a pointer argument", own)
	}
}

func BenchmarkAggregate(b *testing.B) {
	for _, keys := range []int{100, 10_000} {
		for _, call := range []string{"sum(a)", "own_sum(a)", "wide_sum(a)", "own_max(a)"} {
			b.Run(fmt.Sprint(call, "/", keys), func(b *testing.B) {
				add := adding(b, keys, "count()", call)
				for b.Loop() {
					add()
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*costRows), "ns/row")
			})
		}
	}
}
