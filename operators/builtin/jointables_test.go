package builtin

import (
	"testing"

	"github.com/millrace/millrace/operators"
)

// After a change of keep the join continued with its state, and took back rows that it had
// never emitted. Totals downstream were then wrong.
func TestJoinOfTablesLayoutDependsOnKeep(t *testing.T) {
	c := clicksAndUsers(t)
	c.Tables[0], c.Changes = &operators.Table{Key: []string{"user"}}, false
	seen := map[string]string{}
	for _, keep := range []string{"inner", "left", "right", "full"} {
		c.Config["keep"] = keep
		layout := c.Plan(t).StateLayout
		if other, ok := seen[layout]; ok {
			t.Errorf("keep: %s and keep: %s have the same layout %q", other, keep, layout)
		}
		seen[layout] = keep
	}
}
