package builtin

import (
	"testing"

	"github.com/millrace/millrace/operators/operatortest"
)

func TestRename(t *testing.T) {
	c := operatortest.Case{
		Spec:   renameSpec,
		Config: operatortest.Config{"columns": operatortest.Map{{"ad", "user"}, {"user", "ad"}, {"price", "cents"}}},
		Schema: operatortest.Schema(t, "ad: string|null, price: int64|null, user: string|null, n: int64"),
		Rows:   []operatortest.Row{{Values: []any{"a", 3, "ann", 1}, At: 5}, {Values: []any{nil, nil, "bob", 2}, At: 4}},
		Want:   []string{"a 3 ann 1 @5", "null null bob 2 @4"},
	}
	operatortest.Test(t, c)
	if got, want := c.Plan(t).Output.String(), "{user: string|null, cents: int64|null, ad: string|null, n: int64}"; got != want {
		t.Errorf("the columns are %s, not %s", got, want)
	}
}

func TestRenameFaults(t *testing.T) {
	schema := operatortest.Schema(t, "at: timestamp, ad: string, price: int64")
	for _, c := range []struct {
		columns operatortest.Map
		want    string
	}{
		{operatortest.Map{{"prise", "cents"}}, `columns.prise:1:1: unknown column "prise"; did you mean price? [unknown-column]`},
		{operatortest.Map{{"sold_at", "at"}}, "the old name comes first: {at: sold_at}"},
		{operatortest.Map{{"at", "ad"}}, "both at and ad would be named ad; drop or rename one of them first [duplicate]"},
		{operatortest.Map{{"at", ""}}, "needs a new name"},
		{operatortest.Map{}, "needs at least one column"},
	} {
		_, err := operatortest.Case{Spec: renameSpec, Config: operatortest.Config{"columns": c.columns}, Schema: schema}.TryPlan()
		checkFault(t, "rename", err, c.want)
	}
}
