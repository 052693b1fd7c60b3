package typed

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	_ "github.com/millrace/millrace/operators/builtin"
	"github.com/millrace/millrace/operators/operatortest"
)

type term struct {
	A, B int64
	C    *int64
}

func (t term) value() int64 {
	if t.C == nil {
		return t.A * t.B
	}
	return t.A*t.B + *t.C
}

// summing returns a sum that its Acc keeps at the given place.
func summing[In, Acc any](value func(In) int64, at func(*Acc) *int64) Agg[In, Acc, int64] {
	return Agg[In, Acc, int64]{
		Add:     func(acc *Acc, in In) { *at(acc) += value(in) },
		Merge:   func(acc *Acc, other Acc) { *at(acc) += *at(&other) },
		Result:  func(acc Acc) int64 { return *at(&acc) },
		Retract: func(acc *Acc, in In) { *at(acc) -= value(in) },
	}
}

func same[T any](v T) T { return v }

func init() {
	fragile := summing(func(v uint8) int64 { return int64(12 / v) }, same[*int64])
	for _, err := range []error{
		Agg[int64, int64, int64]{
			Add:     func(acc *int64, v int64) { *acc += v },
			Merge:   func(acc *int64, other int64) { *acc += other },
			Result:  same[int64],
			Retract: func(acc *int64, v int64) { *acc -= v },
		}.Register("own_sum", "Adds\nnumbers."),
		summing(same[int64], func(acc *[40]int64) *int64 { return &acc[39] }).Register("wide_sum", "-"),
		summing(term.value, same[*int64]).Register("own_terms", "-"),
		summing(same[int64], func(acc *struct{ Sum, N int64 }) *int64 { return &acc.Sum }).Register("ordered_sum", "-"),
		fragile.Register("fragile", "-"),
		Agg[int64, map[int64]int, int64]{
			Add: func(acc *map[int64]int, v int64) {
				if *acc == nil {
					*acc = map[int64]int{}
				}
				(*acc)[v]++
			},
			Merge: func(acc *map[int64]int, other map[int64]int) {
				for v, n := range other {
					(*acc)[v] += n
				}
			},
			Result: func(acc map[int64]int) (largest int64) {
				for v := range acc {
					largest = max(largest, v)
				}
				return largest
			},
			Retract: func(acc *map[int64]int, v int64) {
				if (*acc)[v]--; (*acc)[v] <= 0 {
					delete(*acc, v)
				}
			},
		}.Register("own_max", "-"),
		// Its Result fails on 7, and its Add and Merge above 9.
		Agg[int64, int64, int64]{
			Add:    func(acc *int64, v int64) { *acc = digits[*acc+v] },
			Merge:  func(acc *int64, other int64) { *acc = digits[*acc+other] },
			Result: func(acc int64) int64 { return acc * (acc - 7) / (acc - 7) },
		}.Register("digit", "-"),
		Agg[int64, []byte, int]{
			Add:    func(acc *[]byte, n int64) { *acc = append(*acc, make([]byte, n)...) },
			Merge:  func(acc *[]byte, other []byte) { *acc = append(*acc, other...) },
			Result: func(acc []byte) int { return len(acc) },
		}.Register("hoard", "-"),
	} {
		if err != nil {
			panic(err)
		}
	}
}

var digits = [...]int64{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}

// computing returns a case of the verb aggregate, by k.
func computing(t testing.TB, config operatortest.Config, calls ...string) operatortest.Case {
	var compute operatortest.Map
	for i, call := range calls {
		compute = append(compute, [2]string{fmt.Sprint("c", i), call})
	}
	all := operatortest.Config{"by": []string{"k"}, "compute": compute}
	for key, v := range config {
		all[key] = v
	}
	verb, _ := operators.Default.Lookup("aggregate")
	return operatortest.Case{Spec: verb, Config: all, Schema: operatortest.Schema(t, "k: string, a: int64, b: int64|null, c: int64|null")}
}

func randomTerms(rng *rand.Rand, n int) (rows []operatortest.Row) {
	maybe := func() any {
		if rng.IntN(4) == 0 {
			return nil
		}
		return rng.Int64N(50)
	}
	for i := range n {
		rows = append(rows, operatortest.Row{Values: []any{fmt.Sprint("k", rng.IntN(4)), rng.Int64N(50), maybe(), maybe()}, At: int64(i)*150_000 + rng.Int64N(200_000), Split: rng.Int32N(2)})
	}
	return rows
}

// withRetractions turns rows into the changes of a table, which takes about half of them back.
func withRetractions(rng *rand.Rand, rows []operatortest.Row) (changes []operatortest.Row) {
	var live []operatortest.Row
	for _, r := range rows {
		r.Split = 0
		live, changes = append(live, r), append(changes, r)
		for len(live) > 0 && rng.IntN(5) < 2 {
			i := rng.IntN(len(live))
			changes = append(changes, operatortest.Row{Values: live[i].Values, At: r.At, Back: true})
			live = slices.Delete(live, i, i+1)
		}
	}
	return changes
}

func tumbling(size string) operatortest.Config {
	return operatortest.Config{"window": operatortest.Config{"tumbling": size}}
}

// The suite cuts batches at random, combines rows, aborts, crashes and evicts.
func TestAggregatesEqualTheBuiltIn(t *testing.T) {
	type config = operatortest.Config
	seed := testseed.Get(t)
	for name, c := range map[string]config{
		"totals":     {},
		"table":      {},
		"tumbling":   tumbling("2s"),
		"fill":       {"window": config{"tumbling": "500ms"}, "fill": config{"with": "previous", "sums": "previous", "for": "1s"}},
		"on_change":  {"window": config{"tumbling": "2s"}, "emit": "on_change"},
		"hopping":    {"window": config{"hopping": config{"size": "3s", "slide": "1s"}}},
		"cumulative": {"window": config{"cumulative": config{"size": "3s", "step": "1s"}}},
		"session":    {"window": config{"session": "700ms"}},
		"early":      {"window": config{"session": "700ms"}, "emit": "on_change"},
		"last":       {"window": config{"last": "2s"}},
		"running":    {"window": config{"last": "unlimited"}},
		"last_rows":  {"window": config{"last_rows": 3}},
	} {
		t.Run(name, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			own := computing(t, c, "own_sum(a)", "own_sum(b) where a > 20", "wide_sum(b)", "own_max(c)", "own_terms(a, b, c) where a < 40")
			builtin := computing(t, c, "sum(a)", "sum(b) where a > 20", "sum(b)", "max(c)", "sum(a * b + (c ?? 0)) where a < 40")
			own.Rows, own.OutOfOrder = randomTerms(rng, testseed.Size(40, 300)), 200_000
			if name == "table" {
				own.Table, own.Rows = &operators.Table{}, withRetractions(rng, own.Rows)
			}
			builtin.Rows, builtin.Table, builtin.OutOfOrder = own.Rows, own.Table, own.OutOfOrder
			own.Want = operatortest.Run(t, builtin)
			operatortest.Test(t, own)
			if combines := own.Plan(t).Combine != nil; combines == (name == "table" || name == "running" || strings.HasPrefix(name, "last")) {
				t.Errorf("combines: %v", combines)
			}
		})
	}
}

func values(as ...int64) (rows []operatortest.Row) {
	for i, a := range as {
		rows = append(rows, operatortest.Row{Values: []any{"k", a, nil, nil}, At: int64(i) * 1_000_000})
	}
	return rows
}

func wantLines(t *testing.T, got []string, want ...string) {
	t.Helper()
	for _, part := range want {
		if !slices.ContainsFunc(got, func(line string) bool { return strings.Contains(line, part) }) {
			t.Errorf("no line has %q", part)
		}
	}
	if t.Failed() || len(got) != len(want) {
		t.Fatalf("got:\n%s", strings.Join(got, "\n"))
	}
}

func TestFailingRowsReachNoFunction(t *testing.T) {
	zero, large := "errors: k 0 null null @1000000: fragile: Add: panic at aggregate_test.go:", "is 300, which does not fit"
	trailing := computing(t, operatortest.Config{"window": operatortest.Config{"last": "1m"}}, "count()", "fragile(a)")
	trailing.Rows = values(6, 0, 300, 4)
	wantLines(t, operatortest.Run(t, trailing), zero, large, "k 6 null null 1 2 @0", "k 4 null null 2 5 @3000000")

	table := computing(t, nil, "count()", "fragile(a)")
	table.Table, table.Rows = &operators.Table{}, append(trailing.Rows, operatortest.Row{Values: trailing.Rows[1].Values, Back: true})
	if got := operatortest.Run(t, table); !slices.ContainsFunc(got, func(line string) bool { return strings.HasPrefix(line, "k 2 5") }) {
		t.Errorf("got %q", got)
	}
}

func TestOtherPanicsFailTheResult(t *testing.T) {
	c := computing(t, operatortest.Config{"window": operatortest.Config{"hopping": operatortest.Config{"size": "2s", "slide": "1s"}}}, "digit(a)")
	c.Rows = values(6, 5, 2)
	wantLines(t, operatortest.Run(t, c), " 6 @999999",
		"00:00:00Z: c0: digit: Merge: panic at aggregate_test.go:", "00:00:01Z: c0: digit: Result: panic at aggregate_test.go:", " 2 @3999999")

	c = computing(t, tumbling("1s"), "hoard(a)")
	c.Rows = values(maxAccBytes, 3)
	wantLines(t, operatortest.Run(t, c), "hoard: the accumulator takes more than 8 MiB", " 3 @1999999")
}

func TestCallsAreCheckedAtLoad(t *testing.T) {
	for call, want := range map[string]string{
		"own_sum(k)":            `in own_sum(value), column "value" is string, which does not fit Go's int64`,
		"own_sum()":             "own_sum needs the argument value; write own_sum(value)",
		"own_terms(a, b)":       "own_terms needs the argument c; write own_terms(a, b, c)",
		"own_terms(a, b, c, a)": "own_terms takes 3 arguments",
		"own_sun(a)":            "did you mean own_sum?",
		"digit(a)":              "digit cannot retract a row when a table replaces it; give it a Retract function",
	} {
		c := computing(t, nil, call)
		c.Table = &operators.Table{}
		if _, err := c.TryPlan(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", call, err)
		}
	}
	if doc := computing(t, nil).Spec.Doc; !strings.Contains(doc, "- `own_sum(value)`: Adds numbers.\n") {
		t.Errorf("the verb's page lacks the function:\n%s", doc)
	}
}

func idle[In, Acc, Out any]() Agg[In, Acc, Out] {
	return Agg[In, Acc, Out]{Add: func(*Acc, In) {}, Merge: func(*Acc, Acc) {}, Result: func(Acc) (out Out) { return out }}
}

func TestAggregatesAreCheckedAtRegistration(t *testing.T) {
	for want, err := range map[string]error{
		"built-in aggregate":   idle[int, int, int]().Register("sum", ""),
		"the name must":        idle[int, int, int]().Register("a-b", ""),
		"needs Add, Merge":     Agg[int, int, int]{}.Register("x", ""),
		"In: field Done":       idle[struct{ Done chan int }, int, int]().Register("x", ""),
		"Acc: field next":      idle[int, struct{ next func() }, int]().Register("x", ""),
		"In has no field":      idle[struct{}, int, int]().Register("x", ""),
		"but a result is one;": idle[int, int, struct{ A, B int }]().Register("x", ""),
	} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func layoutOfAcc[Acc any](t *testing.T) statelayout.Accumulator {
	f := &aggregate[int, Acc, int]{}
	if err := f.inspect(); err != nil {
		t.Fatal(err)
	}
	return f.layout()
}

// Reordered fields were refused with two long layouts, and the user had to find the difference.
func TestReorderedAccIsNamed(t *testing.T) {
	plan := computing(t, nil, "count()", "ordered_sum(a)").Plan(t)
	stored := plan.StateLayout
	stored.Calls = slices.Clone(stored.Calls)
	stored.Calls[1].Accumulator.FieldOrder = "N Sum"
	err := plan.ReadsLayout(stored)
	if !strings.Contains(fmt.Sprint(err), "reordered from {N Sum} to {Sum N}") {
		t.Errorf("got %v", err)
	}
	if err := plan.ReadsLayout(computing(t, nil, "count()").Plan(t).StateLayout); !strings.Contains(fmt.Sprint(err), "its state has layout") {
		t.Errorf("another change: %v", err)
	}
}

func TestEveryChangeOfAccChangesTheLayout(t *testing.T) {
	layouts := []statelayout.Accumulator{
		layoutOfAcc[struct{ a, b int64 }](t), layoutOfAcc[struct{ b, a int64 }](t), layoutOfAcc[struct{ a, b uint64 }](t),
		layoutOfAcc[struct{ a, b, c int64 }](t), layoutOfAcc[struct{ a int64 }](t), layoutOfAcc[int64](t), layoutOfAcc[*int64](t),
		layoutOfAcc[[2]struct{ a, b int8 }](t), layoutOfAcc[[2]struct{ b, a int8 }](t), layoutOfAcc[[3]struct{ b, a int8 }](t),
		layoutOfAcc[struct {
			a, b int64
			c    int64 `millrace:"-"`
		}](t),
	}
	for i, layout := range layouts {
		if slices.Contains(layouts[:i], layout) {
			t.Errorf("two types have the layout %+v", layout)
		}
	}
	if layout := computing(t, nil, "own_max(a)").Plan(t).StateLayout; layout.Calls[0].Accumulator != layoutOfAcc[map[int64]int](t) {
		t.Errorf("the plan's layout is %s", layout)
	}
}
