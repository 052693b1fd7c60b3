package builtin

import (
	"testing"

	"github.com/millrace/millrace/operators/operatortest"
)

func TestSplit(t *testing.T) {
	operatortest.Test(t, operatortest.Case{
		Spec:   splitSpec,
		Config: operatortest.Config{"ports": operatortest.Map{{"large", "amount >= 1000"}, {"even", "100 % amount == 0"}, {"small", "amount < 10"}}},
		Schema: operatortest.Schema(t, "shop: string, amount: int64|null"),
		Rows: []operatortest.Row{
			{Values: []any{"a", 2000}, At: 1}, // also even, but large comes first
			{Values: []any{"b", 20}, At: 2},
			{Values: []any{"c", 3}, At: 3},
			{Values: []any{"d", 30}, At: 4},
			{Values: []any{"e", nil}, At: 5}, // null is not true
			{Values: []any{"f", 0}, At: 6},   // fails before small could be true
			{Values: []any{"g", 5}, At: 7},
		},
		Want: []string{
			"large: a 2000 @1", "even: b 20 @2", "small: c 3 @3", "rest: d 30 @4", "rest: e null @5", "even: g 5 @7",
			`errors: f 0 @6: division by zero (in "100 % amount == 0" at character 5)`,
		},
	})
}

func TestSplitFaults(t *testing.T) {
	schema := operatortest.Schema(t, "shop: string, amount: int64")
	for _, c := range []struct {
		ports operatortest.Map
		want  string
	}{
		{operatortest.Map{{"large", "amonut > 1"}}, "ports.large:1:1: "},
		{operatortest.Map{{"large", "amount + 1"}}, "a bool is needed"},
		{operatortest.Map{{"rest", "amount > 1"}}, "rest is reserved for a built-in side output; choose another name [name]"},
		{operatortest.Map{{"very.large", "amount > 1"}}, `"very.large" cannot be the name of a side output`},
		{operatortest.Map{{"a", "amount > 1"}, {"a", "amount > 2"}}, `side output "a" appears twice`},
		{operatortest.Map{}, "needs at least one condition"},
	} {
		_, err := operatortest.Case{Spec: splitSpec, Config: operatortest.Config{"ports": c.ports}, Schema: schema}.TryPlan()
		checkFault(t, "split", err, c.want)
	}
}
