package builtin

import (
	"testing"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/operatortest"
)

func TestUnnest(t *testing.T) {
	const schema = "id: int64, items: [{sku: string|null, size: {cm: int64}}], tags: [string], at: timestamp(ms)"
	rows := []operatortest.Row{
		{Values: []any{1, []any{[]any{"x", 5}, []any{nil, 6}}, []any{"a"}, 3}, At: 3},
		{Values: []any{2, []any{}, []any{"b", "c"}, 1}, At: 1},
		{Values: []any{3, nil, nil, 2}, At: 2},
		{Values: []any{4, []any{[]any{"y", 7}}, nil, 4}, At: 4},
	}
	for _, c := range []struct {
		list, schema string
		want         []string
	}{
		{"items", "{id: int64, items: {sku: string|null, size: {cm: int64}}, tags: [string], at: timestamp(ms)}",
			[]string{"1 x 5 [a,] 3 @3", "1 null 6 [a,] 3 @3", "4 y 7 null 4 @4"}},
		{"tags", "{id: int64, items: [{sku: string|null, size: {cm: int64}}], tags: string, at: timestamp(ms)}",
			[]string{"1 [x,5,null,6,] a 3 @3", "2 [] b 1 @1", "2 [] c 1 @1"}},
	} {
		test := operatortest.Case{
			Spec: unnestSpec, Config: operatortest.Config{"list": c.list}, Schema: operatortest.Schema(t, schema), Rows: rows, Want: c.want,
		}
		operatortest.Test(t, test)
		if got := test.Plan(t).Output.String(); got != c.schema {
			t.Errorf("the columns are %s, not %s", got, c.schema)
		}
	}
}

// TestUnnestTable: the elements of a row that is retracted are retracted, and have no key.
func TestUnnestTable(t *testing.T) {
	rows := []operatortest.Row{{Values: []any{1, []any{"a", "b"}}}, {Values: []any{1, []any{"a", "b"}}, Back: true}, {Values: []any{1, []any{"c"}}}}
	test := operatortest.Case{
		Spec: unnestSpec, Config: operatortest.Config{"list": "tags"}, Schema: operatortest.Schema(t, "id: int64, tags: [string]"),
		Table: &operators.Table{Key: []string{"id"}}, Rows: rows, NoEventTime: true, Want: []string{"1 a", "1 b", "back: 1 a", "back: 1 b", "1 c"},
	}
	operatortest.Test(t, test)
	if table := test.Plan(t).Table; table == nil || table.Key != nil {
		t.Errorf("the elements are known by %+v", table)
	}
}

func TestUnnestFaults(t *testing.T) {
	schema := operatortest.Schema(t, "items: [string], j: json, n: int64")
	for _, c := range []struct{ list, want string }{
		{"item", `unknown column "item"; did you mean items? [unknown-column]`},
		{"n", `column "n" is int64, not a list [type-mismatch]`},
		{"j", "declare its element type, such as j: [{sku: string, qty: int64}] [type-mismatch]"},
	} {
		_, err := operatortest.Case{Spec: unnestSpec, Config: operatortest.Config{"list": c.list}, Schema: schema}.TryPlan()
		checkFault(t, "unnest", err, c.want)
	}
}
