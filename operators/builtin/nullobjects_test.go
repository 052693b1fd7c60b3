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
			{"n", "count(c)"}, {"l", "last(c)"}, {"built", "count({a: c.a})"}, {"last_built", "last({a: c.a})"}, {"known", "last({a: c.a}) where c.a != nil"}}},
		Rows: []operatortest.Row{{Values: []any{7}, At: 1}, {Values: []any{nil}, At: 2}},
		Want: []string{"0 1000000 1 7 2 null 7 @999999"},
	})
}
