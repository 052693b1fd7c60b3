package builtin

import (
	"testing"

	"github.com/millrace/millrace/operators/operatortest"
)

func TestDrop(t *testing.T) {
	operatortest.Test(t, operatortest.Case{
		Spec:   dropSpec,
		Config: operatortest.Config{"columns": []string{"at", "ad"}},
		Schema: operatortest.Schema(t, "ad: string|null, price: int64|null, at: timestamp(ms)"),
		Rows:   []operatortest.Row{{Values: []any{"a", 3, 5}, At: 5}, {Values: []any{nil, nil, 4}, At: 4}},
		Want:   []string{"3 @5", "null @4"},
	})
}

func TestDropObject(t *testing.T) {
	operatortest.Test(t, operatortest.Case{
		Spec:   dropSpec,
		Config: operatortest.Config{"columns": []string{"user", "home.city"}},
		Schema: operatortest.Schema(t, "user: {id: int64, name: string}, n: int64, home: {city: string, zip: int64}"),
		Rows:   []operatortest.Row{{Values: []any{1, "ann", 2, "x", 3}, At: 5}},
		Want:   []string{"2 3 @5"},
	})
}

func TestDropFaults(t *testing.T) {
	schema := operatortest.Schema(t, "ad: string, price: int64")
	for _, c := range []struct {
		columns []string
		want    string
	}{
		{[]string{"ad", "prise"}, `columns[1]:1:1: unknown column "prise"; did you mean price? [unknown-column]`},
		{[]string{"price", "ad"}, "no column is left"},
	} {
		_, err := operatortest.Case{Spec: dropSpec, Config: operatortest.Config{"columns": c.columns}, Schema: schema}.TryPlan()
		checkFault(t, "drop", err, c.want)
	}
}
