package builtin

import (
	"testing"

	"github.com/millrace/millrace/operators/operatortest"
)

func TestSet(t *testing.T) {
	operatortest.Test(t, operatortest.Case{
		Spec:   setSpec,
		Config: operatortest.Config{"columns": operatortest.Map{{"left", "1000 % price"}, {"price", "price * 2"}, {"was", "price"}}},
		Schema: operatortest.Schema(t, "ad: string|null, price: int64|null, user: string"),
		Rows: []operatortest.Row{
			{Values: []any{"a", 300, "ann"}, At: 3},
			{Values: []any{nil, nil, "bob"}, At: 1},
			{Values: []any{"zero", 0, "cid"}, At: 2},
		},
		Want: []string{
			"a 600 ann 100 300 @3", "null null bob null null @1",
			`errors: zero 0 cid @2: division by zero (in "1000 % price" at character 6)`,
		},
	})
}

func TestSetFaults(t *testing.T) {
	schema := operatortest.Schema(t, "price: int64, quantity: int64")
	for _, c := range []struct {
		columns operatortest.Map
		want    string
	}{
		{operatortest.Map{{"amount", "price * quantity"}, {"tax", "2 * amount"}}, `columns.tax:1:5: column "amount" does not exist yet; columns of one set do not see each other: use a second set [unknown-column]`},
		{operatortest.Map{{"amount", "amount + 1"}}, `columns.amount:1:1: column "amount" does not exist yet`},
		{operatortest.Map{{"amount", "prise"}}, "did you mean price?"},
		{operatortest.Map{{"a", "1"}, {"a", "2"}}, `column "a" appears twice`},
		{operatortest.Map{}, "needs at least one column"},
	} {
		_, err := operatortest.Case{Spec: setSpec, Config: operatortest.Config{"columns": c.columns}, Schema: schema}.TryPlan()
		checkFault(t, "set", err, c.want)
	}
}
