package aggregate

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/statestore"
)

// callsOf returns calls of a function, on every kind of argument that it accepts.
func callsOf(t *testing.T, f *aggfunc.Function, table *operators.Table) (combine, others []string) {
	for _, arg := range []string{"ad", "price", "share", "seen", "ok"} {
		switch {
		case f.TakesConstant():
			arg += ", 37.5"
		case f.MaxArgs() == 2:
			arg += ", page"
		}
		call := fmt.Sprintf("%s(%s)", f.Name, arg)
		c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, eventSchema), Table: table, Config: operatortest.Config{"compute": operatortest.Map{{"c", call}}}}
		if plan, err := c.TryPlan(); err == nil && plan.Combine != nil {
			combine = append(combine, call)
		} else if err == nil {
			others = append(others, call)
		}
	}
	return combine, others
}

// combiningCalls returns the functions that combine, and a `compute` with all their calls.
func combiningCalls(t *testing.T, table *operators.Table) (names []string, compute operatortest.Map) {
	for _, f := range aggfunc.Builtins {
		calls, others := callsOf(t, f, table)
		if len(calls) == 0 {
			continue
		} else if len(others) > 0 {
			t.Errorf("%v combine, but not %v", calls, others)
		}
		if names = append(names, f.Name); f.Name == "count_distinct" {
			calls = calls[:2] // in the runs that spill, every few elements take an epoch
		}
		for _, call := range calls {
			compute = append(compute, [2]string{fmt.Sprint("c", len(compute)), call})
		}
	}
	return names, append(compute, [2]string{"failing", "sum(idiv(1, page + 1)) where ok && page < 5"})
}

// tameEvents are random events whose sums can be computed: a result that fails shows none of its columns.
func tameEvents(rng *rand.Rand, n int) []event {
	events := randomEvents(rng, n)
	for i := range events {
		if e := &events[i]; e.price != nil {
			e.price = rng.Int64N(1 << rng.IntN(50))
		}
	}
	return events
}

// The random runs of operatortest combine most rows, and must equal its plain run, which combines none.
func TestCombinedRowsGiveTheSameResults(t *testing.T) {
	names, compute := combiningCalls(t, nil)
	keepAll := []string{"collect", "collect_distinct", "exact_percentile", "percentile_disc"}
	if len(names) != len(aggfunc.Builtins)-len(keepAll) || slices.ContainsFunc(names, func(name string) bool { return slices.Contains(keepAll, name) }) {
		t.Errorf("the functions that combine are %v", names)
	}
	compute = append(compute, [2]string{"sharing", "count_distinct(ad) where page < 3"})
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for name, config := range map[string]operatortest.Config{
		"totals":         {},
		"tumbling":       {"window": operatortest.Config{"tumbling": "2s", "lateness": "300ms"}},
		"early":          {"window": operatortest.Config{"tumbling": "2s"}, "emit": onChange},
		"hopping":        {"window": operatortest.Config{"hopping": operatortest.Config{"size": "3s", "slide": "1s"}}},
		"cumulative":     {"window": operatortest.Config{"cumulative": operatortest.Config{"size": "3s", "step": "1s"}}},
		"sessions":       {"window": operatortest.Config{"session": "300ms"}},
		"early sessions": {"window": operatortest.Config{"session": "300ms"}, "emit": onChange},
	} {
		t.Run(name, func(t *testing.T) {
			config["by"], config["compute"] = "ok", compute
			c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, eventSchema), Config: config, OutOfOrder: 1_000_000}
			for _, e := range tameEvents(rng, testseed.Size(30, 100)) {
				c.Rows = append(c.Rows, e.row())
			}
			operatortest.Test(t, c)
		})
	}
}

func TestCombinedRetractionsGiveTheSameResults(t *testing.T) {
	table := &operators.Table{}
	names, compute := combiningCalls(t, table)
	if want := []string{"count", "sum", "avg", "stddev", "variance"}; !slices.Equal(names, want) {
		t.Errorf("over a table %v combine, want %v", names, want)
	}
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, eventSchema), Table: table, Config: operatortest.Config{"by": "ad", "compute": compute}}
	held := map[int32]operatortest.Row{}
	for _, e := range tameEvents(rng, testseed.Size(80, 400)) {
		id := rng.Int32N(12)
		if old, ok := held[id]; ok {
			old.Back = true
			c.Rows = append(c.Rows, old)
		}
		e.split = id % 3
		held[id] = e.row()
		c.Rows = append(c.Rows, e.row())
	}
	operatortest.Test(t, c)
}

func TestMalformedPartialsAreRejected(t *testing.T) {
	layout := statestore.Layout{Words: 5, Blobs: 3}
	tables, err := statestore.NewScratch(1).Tables(rowSpace, layout)
	if err != nil {
		t.Fatal(err)
	}
	groups := tables.At(0)
	s, err := new(statekey.Builder).UpsertOne(groups, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	const partial = "\x02" + "\x01" + "\x00" + "\x01" + "\x03ab" // 1, -1, absent, empty, "ab"
	if _, err := readPartial([]byte(partial), layout, groups, s); err != nil || groups.Words()[s+1] != math.MaxUint64 {
		t.Fatalf("words %v, %v", groups.Words()[s:][:2], err)
	}
	if got := appendPartial(nil, layout, groups, s); string(got) != partial {
		t.Errorf("%q was read and written as %q", partial, got)
	}
	const element, ofNoSet = "\x00\x05\x02cd", "\x01\x00\x00"
	for n := range len(partial+element+ofNoSet) + 1 {
		rest, err := readPartial([]byte(partial + element + ofNoSet)[:n], layout, groups, s)
		if err == nil {
			err = make(elementLists, 1).decode(rest, 0)
		}
		if errors.Is(err, errPartial) == (n == len(partial) || n == len(partial+element)) {
			t.Errorf("%d bytes: %v", n, err)
		}
	}
}

// Partials between workers are a part of a pipeline's shape, which must match the stored one after a crash.
func TestOnlySharedSetsTravelBetweenWorkers(t *testing.T) {
	for second, want := range map[string]bool{"count_distinct(ad) where ok": true, "count_distinct(page)": false} {
		compute := operatortest.Map{{"a", "count_distinct(ad)"}, {"b", second}}
		c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, eventSchema), Config: operatortest.Config{"compute": compute}}
		if plan, err := c.TryPlan(); err != nil || plan.Combine.BetweenWorkers() != want {
			t.Errorf("with %s, BetweenWorkers is not %t: %v", second, want, err)
		}
	}
}
