package operatortest_test

import (
	"testing"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

// SetInt on a float64 column wrote 0 into every row, with one logged panic and no error row.
func TestSetterOfAnotherType(t *testing.T) {
	for _, c := range []struct {
		typ  string
		set  func(r *operators.Row, column int)
		want string
	}{
		{"float64", func(r *operators.Row, c int) { r.SetInt(c, 7) }, "errors: 1: column x is float64, but SetInt sets int64"},
		{"decimal(2)", func(r *operators.Row, c int) { r.SetFloat(c, 7) }, "errors: 1: column x is decimal(2), but SetFloat sets float64"},
		{"string|null", func(r *operators.Row, c int) { r.SetBool(c, true) }, "errors: 1: column x is string|null, but SetBool sets bool"},
		{"[string]", func(r *operators.Row, c int) { r.SetText(c, "a") }, "errors: 1: column x is [string], but SetText sets string"},
		{"decimal(2)", func(r *operators.Row, c int) { r.SetInt(c, 1e18) }, "errors: 1: column x is decimal(2), but SetInt got more than 18 digits"},
		{"int64", func(r *operators.Row, c int) { r.SetInt(c+1, 7) }, "errors: 1: SetInt got the index 1, which RowPlan.Add did not return"},
		{"timestamp", func(r *operators.Row, c int) { r.SetInt(c, 7) }, "1 7"},
		{"date", func(r *operators.Row, c int) { r.SetDate(c, 7) }, "1 1970-01-08"},
		{"json", func(r *operators.Row, c int) { r.SetText(c, "[]") }, "1 []"},
	} {
		typ, err := columnar.ParseType(c.typ)
		if err != nil {
			t.Fatal(err)
		}
		spec := operators.PerRow(operators.RowSpec{Name: "add", Plan: func(p *operators.RowPlan) operators.RowFunc {
			column := p.Add("x", typ)
			return func(r *operators.Row) error {
				c.set(r, column)
				return nil
			}
		}})
		operatortest.Test(t, operatortest.Case{
			Spec: spec, Schema: operatortest.Schema(t, "id: int64"), Rows: []operatortest.Row{{Values: []any{1}}}, NoEventTime: true, Want: []string{c.want},
		})
	}
}
