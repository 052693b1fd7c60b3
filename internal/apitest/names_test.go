package apitest_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/millrace/millrace"
)

func TestNamesThatAProgramCannotTake(t *testing.T) {
	t.Parallel()
	keyed := func(name string) { millrace.Keyed[struct{}, sale, sale, sale](name, nil) }
	echo := func(_ context.Context, s sale) (sale, error) { return s, nil }
	for want, register := range map[string]func(){
		`Func("upper"): the name is that of a built-in`:    func() { millrace.Func("upper", twelfths) },
		`Keyed("filter"): the name is that of a built-in`:  func() { keyed("filter") },
		`Lookup("map"): the name is that of a built-in`:    func() { millrace.Lookup("map", echo) },
		`Sink("file"): the name is that of a built-in`:     func() { millrace.Sink[script, sale]("file", nil) },
		`Keyed("from"): the name is a key of every`:        func() { keyed("from") },
		`Lookup("was"): the name is a key of every`:        func() { millrace.Lookup("was", echo) },
		`Sink("key"): the name is a key of every sink`:     func() { millrace.Sink[script, sale]("key", nil) },
		`Source("schema"): the name is a key of every sou`: func() { millrace.Source[script, int, sale]("schema", nil) },
	} {
		func() {
			defer func() { failsWith(t, fmt.Errorf("%v", recover()), want) }()
			register()
		}()
	}
}

// Programs had these names before Millrace did.
func init() {
	for _, name := range []string{"ntile", "exact_percentile"} {
		millrace.Aggregate(name, millrace.Agg[int64, int64, int64]{
			Add:    func(sum *int64, n int64) { *sum += n },
			Merge:  func(sum *int64, other int64) { *sum += other },
			Result: func(sum int64) int64 { return sum },
		})
	}
	millrace.Func("cume_dist", func(n int) int { return 10 * n })
}

func TestOwnFunctionsWinOverThoseOfOver(t *testing.T) {
	type row struct{ N int }
	got, err := millrace.Try[row](`
pipeline: p
sources:
  in: {app: {}, schema: {n: int64}}
operators:
  a: {from: in, aggregate: {compute: {n: cume_dist(ntile(n)) + exact_percentile(n)}}}
sinks:
  out: {from: a, app: {}}
`, row{1}, row{2})
	if err != nil || len(got) != 1 || got[0].N != 33 {
		t.Errorf("got %v, %v; want one row of 33", got, err)
	}
}
