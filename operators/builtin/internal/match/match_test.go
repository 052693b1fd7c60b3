package match

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/operators/operatortest"
)

type config = operatortest.Config

const (
	paymentSchema = "card: string|null, amount: int64, kind: string"
	second        = 1_000_000
)

func where(name, condition string) config  { return config{"": name, "where": condition} }
func absent(name, condition string) config { return config{"": name, "absent": condition} }

// payments returns rows of one card from pairs of a second and an amount.
func payments(pairs ...int) (rows []operatortest.Row) {
	for pair := range slices.Chunk(pairs, 2) {
		rows = append(rows, operatortest.Row{Values: []any{"a", pair[1], "sale"}, At: int64(pair[0]) * second})
	}
	return rows
}

func found(start, end int, values string) string {
	return fmt.Sprintf("a %d %d %s @%[2]d", start*second, end*second, values)
}

// expectRows compares only the plain run.
func expectRows(t *testing.T, c operatortest.Case) {
	t.Helper()
	if got := operatortest.Run(t, c); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(c.Want))) {
		t.Fatalf("%v:\n got %q\nwant %q", c.Config, got, c.Want)
	}
}

func TestMatch(t *testing.T) {
	probes := []config{{"": "probe", "where": "amount < 1", "times": 2}, where("large", "amount > 500")}
	refunded := []config{where("large", "amount > 500"), absent("refund", "amount == -large.amount")}
	adjacent := []config{where("probe", "amount < 1"), absent("other", "true"), where("large", "amount > 500")}
	for name, c := range map[string]struct {
		config config
		rows   []operatortest.Row
		want   []string
	}{
		"rows between are skipped": {config{"steps": probes}, payments(1, 0, 2, 7, 3, 600, 4, 0, 5, 700, 6, 800), []string{found(1, 5, "700")}},
		"within excludes its end":  {config{"steps": probes}, payments(1, 0, 2, 0, 3, 0, 11, 600), []string{found(2, 11, "600")}},
		"no overlap":               {config{"steps": probes}, payments(1, 0, 2, 0, 3, 0, 4, 600, 5, 0, 6, 700), []string{found(1, 4, "600")}},
		"overlap":                  {config{"steps": probes, "overlap": true}, payments(1, 0, 2, 0, 3, 0, 4, 600), []string{found(1, 4, "600"), found(2, 4, "600")}},
		"the oldest partials stay": {config{"steps": probes, "overlap": true, "max_partial": 1}, payments(1, 0, 2, 0, 3, 0, 4, 600), []string{found(1, 4, "600")}},
		// A key's first starts filled max_partial and expired, and the purchase after them found no match.
		"the newest partial stays too":  {config{"steps": probes, "max_partial": 3}, payments(1, 0, 2, 0, 3, 0, 4, 0, 5, 0, 6, 0, 7, 0, 14, 600), []string{found(6, 14, "600")}},
		"the first to begin still wins": {config{"steps": probes, "max_partial": 3}, payments(1, 0, 2, 0, 3, 0, 4, 0, 5, 0, 6, 0, 7, 600), []string{found(1, 7, "600")}},
		"absence at the end":            {config{"steps": refunded}, payments(1, 600, 2, 700, 3, 800, 4, -700, 11, -600), []string{found(1, 11, "600"), found(3, 13, "800")}},
		"absence between allows none":   {config{"steps": adjacent}, payments(1, 0, 2, 7, 3, 600, 4, 0, 5, 700), []string{found(4, 5, "700")}},
		"a failed condition has no effect": {
			config{"steps": []config{where("probe", "10 % amount == 0"), where("large", "amount % (probe.amount - 1) > 500")}}, payments(1, 0, 2, 1, 3, 5),
			[]string{
				`errors: a 0 sale @1000000: step probe: division by zero (in "10 % amount == 0" at character 4)`,
				`errors: a 5 @3000000: step large: division by zero (in "amount % (probe.amount - 1) > 500" at character 8)`,
			},
		},
		"a failed column": {
			config{"steps": probes, "compute": operatortest.Map{{"x", "large.amount % probe.amount"}}}, payments(1, 0, 2, 0, 3, 600),
			[]string{"errors: " + found(1, 3, "null") + `: x: division by zero (in "large.amount % probe.amount" at character 14)`},
		},
	} {
		t.Run(name, func(t *testing.T) {
			if c.config["by"], c.config["within"] = "card", "10s"; c.config["compute"] == nil {
				c.config["compute"] = operatortest.Map{{"amount", "large.amount"}}
			}
			expectRows(t, operatortest.Case{Spec: matchSpec, Config: c.config, Schema: operatortest.Schema(t, paymentSchema), Rows: c.rows, Want: c.want})
		})
	}
}

// Of 3000 orders that waited for their payments, only the first 1000 were matched, although the file set no limit.
func TestMatchGivesUpNothingUnasked(t *testing.T) {
	const starts = 1500
	c := operatortest.Case{Spec: matchSpec, Schema: operatortest.Schema(t, paymentSchema), Config: config{
		"by": "card", "within": "1h", "overlap": true, "compute": operatortest.Map{{"amount", "large.amount"}},
		"steps": []config{where("probe", "amount < 1"), where("large", "amount > 500")}}}
	for at := range starts {
		c.Rows, c.Want = append(c.Rows, payments(at, 0)...), append(c.Want, found(at, starts, "600"))
	}
	c.Rows = append(c.Rows, payments(starts, 600)...)
	expectRows(t, c)
}

func TestMatchFailsTheRowThatDoesNotFit(t *testing.T) {
	c := operatortest.Case{Spec: matchSpec, Schema: operatortest.Schema(t, paymentSchema), Rows: payments(1, 0, 2, 0), Config: config{
		"by": "card", "within": "1h", "compute": operatortest.Map{{"kind", "probe.kind"}},
		"steps": []config{where("probe", "amount < 1"), where("large", "amount > 500")}}}
	for _, row := range c.Rows {
		row.Values[2] = strings.Repeat("x", 3<<20)
	}
	if got := operatortest.Run(t, c); len(got) != 1 || !strings.HasSuffix(got[0], "@2000000: "+errTooManyPartials.Error()) {
		t.Errorf("got %.100q", got)
	}
}

func TestMatchKeepsObjectsAndLists(t *testing.T) {
	operatortest.Test(t, operatortest.Case{
		Spec: matchSpec, Schema: operatortest.Schema(t, "user: {city: string|null}, tags: [string]"),
		Config: config{"within": "1s", "steps": []config{where("here", "true"), where("there", "user.city != here.user.city")},
			"compute": operatortest.Map{{"from", "here.user.city"}, {"tags", "len(here.tags) + len(there.tags)"}}},
		Rows: []operatortest.Row{{Values: []any{"Oslo", []any{"x", "y"}}, At: 1}, {Values: []any{nil, nil}, At: 2}, {Values: []any{"Lima", []any{"z"}}, At: 3}},
		Want: []string{"1 3 Oslo 3 @3"},
	})
}

func TestMatchComputesObjects(t *testing.T) {
	c := operatortest.Case{
		Spec: matchSpec, Schema: operatortest.Schema(t, "user: {name: string|null, city: string|null}, n: int64"),
		Config: config{"within": "1s", "steps": []config{where("a", "true"), where("b", "true")},
			"compute": operatortest.Map{{"who", "a.user"}, {"both", "{rest: a.n % b.n, inner: {city: b.user.city}}"}, {"n", "b.n"}}},
		Rows: []operatortest.Row{
			{Values: []any{"Ada", "Oslo", 7}, At: 1}, {Values: []any{"Bo", "Lima", 4}, At: 2},
			{Values: []any{nil, nil, 9}, At: 3}, {Values: []any{"Cy", nil, 5}, At: 4}},
		Want: []string{"1 2 Ada Oslo 3 Lima 4 @2", "3 4 null null 4 null 5 @4"},
	}
	operatortest.Test(t, c)
	c.Rows[1].Values[2] = 0
	c.Want[0] = `errors: 1 2 Ada Oslo null null 0 @2: both: division by zero (in "{rest: a.n % b.n, inner: {city: b.user.city}}" at character 12)`
	expectRows(t, c)
}

func TestMatchFaults(t *testing.T) {
	first := where("a", "amount < 1")
	for want, c := range map[string]config{
		"a pattern has 1 to 32 steps, not 0 [range]":                                                                   {"steps": []config{}},
		"a pattern has 1 to 32 steps, not 33 [range]":                                                                  {"steps": slices.Repeat([]config{first}, 33)},
		"use letters, digits and _, as expressions do [match-step]":                                                    {"steps": []config{where("a-b", "true")}},
		`step "kind" has the name of a column; choose another name: expressions see both [duplicate]`:                  {"steps": []config{where("kind", "true")}},
		"step a needs either where or absent [match-step]":                                                             {"steps": []config{{"": "a"}}},
		"step b is absent, so it has no times [match-step]":                                                            {"steps": []config{first, {"": "b", "absent": "true", "times": 2}}},
		"put the step first whose row begins the wait [match-step]":                                                    {"steps": []config{absent("a", "true")}},
		"step a can refer only to earlier steps, not to a.amount; the row at hand has plain column names [match-step]": {"steps": []config{where("a", "a.amount > 1")}},
		"step b is absent, so there is no b.kind [match-step]":                                                         {"steps": []config{first, absent("b", "true")}, "compute": operatortest.Map{{"x", "b.kind"}}},
		"so amount needs the name of a step; write a.amount [match-step]":                                              {"steps": []config{first}, "compute": operatortest.Map{{"x", "amount"}}},
		"a result has the columns of by, match_start and match_end already [duplicate]":                                {"steps": []config{first}, "compute": operatortest.Map{{"card", "a.card"}}},
	} {
		c["by"], c["within"] = "card", "1m"
		if _, err := (operatortest.Case{Spec: matchSpec, Config: c, Schema: operatortest.Schema(t, paymentSchema)}).TryPlan(); err == nil || !operatortest.Contains(err, want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
