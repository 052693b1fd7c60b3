package builtin

import (
	"testing"

	"github.com/millrace/millrace/operators/operatortest"
)

// TestObjectsOfNulls holds both rules of the manual: an object of the schema whose members are all null is
// null, and one in braces is not.
func TestObjectsOfNulls(t *testing.T) {
	operatortest.Test(t, operatortest.Case{
		Spec: aggregateSpec, Schema: operatortest.Schema(t, "c: {a: int64|null}"),
		Config: operatortest.Config{"window": operatortest.Config{"tumbling": "1s"}, "compute": operatortest.Map{
			{"n", "count(c)"}, {"built", "count({a: c.a})"}, {"known", "count({a: c.a}) where c.a != nil"}}},
		Rows: []operatortest.Row{{Values: []any{7}, At: 1}, {Values: []any{nil}, At: 2}},
		Want: []string{"0 1000000 1 2 1 @999999"},
	})
}
