package builtin

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

// After a change of keep the join continued with its state, and took back rows that it had
// never emitted. Totals downstream were then wrong.
func TestJoinOfTablesLayoutDependsOnKeep(t *testing.T) {
	c := clicksAndUsers(t)
	c.Tables[0], c.Changes = &operators.Table{Key: []string{"user"}}, false
	seen := map[string]string{}
	for _, keep := range []string{"inner", "left", "right", "full"} {
		c.Config["keep"] = keep
		layout := c.Plan(t).StateLayout.Encode()
		if other, ok := seen[layout]; ok {
			t.Errorf("keep: %s and keep: %s have the same layout %q", other, keep, layout)
		}
		seen[layout] = keep
	}
}

// TestJoinOfTablesAgainstNaiveModel compares joins of random changes with a join of the final rows.
func TestJoinOfTablesAgainstNaiveModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for i := range testseed.Size(3, 15) {
		keep := []string{"inner", "left", "full"}[i%3]
		c := tablesCase(t, keep)
		c.Want = []string{}
		tables := [2]map[int][]any{{}, {}}
		for n := range 250 {
			input := rng.IntN(2)
			id := rng.IntN([]int{100, 8}[input])
			row := []any{id, n}
			if keep == "full" {
				id = rng.IntN(8)
				row[0] = id
			} else if input == 0 {
				row = []any{rng.IntN(8), id}
			}
			if old, ok := tables[input][id]; ok {
				c.Rows = append(c.Rows, operatortest.Row{Values: old, Input: input, Back: true})
				if delete(tables[input], id); rng.IntN(3) == 0 {
					continue
				}
			}
			tables[input][id] = row
			c.Rows = append(c.Rows, operatortest.Row{Values: row, Input: input})
		}
		for _, l := range tables[0] {
			if r, ok := tables[1][l[0].(int)]; ok {
				c.Want = append(c.Want, fmt.Sprint(l[0], l[1], r[1]))
			} else if keep != "inner" {
				c.Want = append(c.Want, fmt.Sprint(l[0], l[1], " null"))
			}
		}
		for k, r := range tables[1] {
			if tables[0][k] == nil && keep == "full" {
				c.Want = append(c.Want, fmt.Sprint(k, " null ", r[1]))
			}
		}
		operatortest.Test(t, c)
	}
}

// tablesCase joins a table by k and id, or for a full join by k, with a table by k.
func tablesCase(t *testing.T, keep string) operatortest.Case {
	byID, byKey := &operators.Table{Key: []string{"k", "id"}}, &operators.Table{Key: []string{"k"}}
	if keep == "full" {
		byID = byKey
	}
	return operatortest.Case{Spec: joinSpec, NoEventTime: true, Tables: []*operators.Table{byID, byKey},
		Schemas: []*columnar.Schema{operatortest.Schema(t, "k: int64, id: int64"), operatortest.Schema(t, "k: int64, version: int64")},
		Config:  operatortest.Config{"on": operatortest.Config{"columns": "k"}, "keep": keep}}
}
