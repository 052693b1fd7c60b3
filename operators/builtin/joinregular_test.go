package builtin

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

// TestRegularJoinAgainstNaiveModel joins streams, which repeat rows, with each other and with tables that change.
// The trials of operatortest must also agree in the rows' IDs.
func TestRegularJoinAgainstNaiveModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	keeps := []string{"inner", "left", "right", "full", "matched", "unmatched"}
	for i := range testseed.Size(12, 72) {
		j := naiveJoin{keep: keeps[i%6], where: rng.IntN(2) == 0, cross: rng.IntN(8) == 0}
		c, side := j.testCase(t), []int{-1, 1, 0}[i/6%3] // of the table
		table := changingTable{key: [][]string{{"k"}, {"id"}}[rng.IntN(2)]}
		if side == 0 && strings.HasSuffix(j.keep, "matched") {
			table.key = []string{"k"} // other keys move between `on` values, and only a gather orders their changes
		}
		if c.Config["regular"], c.Tables, c.NoEventTime, c.Want = true, make([]*operators.Table, 2), true, nil; side >= 0 {
			c.Tables[side] = &operators.Table{Key: table.key}
		}
		var rows [2][][]any
		for range 60 {
			if input := rng.IntN(2); input == side {
				c.Rows = append(c.Rows, table.changeRows(rng, input)...)
				rows[input] = table.all()
			} else {
				row := operatortest.Row{Values: randomJoinRow(rng, 0), Input: input, Split: rng.Int32N(2)}
				c.Rows, rows[input] = append(c.Rows, row), append(rows[input], row.Values)
			}
		}
		want := map[string]int{}
		for input := range rows {
			for _, row := range rows[input] {
				j.results(input, row, rows[1-input], func(text string, partner int) {
					if partner < 0 || input == 0 {
						want[text]++
					}
				})
			}
		}
		t.Run(fmt.Sprint(j, side, table.key), func(t *testing.T) {
			if got := withoutAddedColumns(c.Plan(t).Output, operatortest.Run(t, c)); !maps.Equal(got, want) {
				t.Errorf("got %v\nwant %v", got, want)
			}
			operatortest.Test(t, c)
		})
	}
}

// withoutAddedColumns counts rows by the values that they have from the inputs.
func withoutAddedColumns(schema *columnar.Schema, rows []string) map[string]int {
	counts := map[string]int{}
	for _, row := range rows {
		var kept []string
		for i, name := range schema.Names() {
			if !slices.Contains([]string{"row_id", "r_row_id", "r_join_side"}, name) {
				kept = append(kept, strings.Fields(row)[i])
			}
		}
		counts[strings.Join(kept, " ")]++
	}
	return counts
}

func regularCase(right *operators.Table) operatortest.Case {
	return operatortest.Case{Spec: joinSpec, Tables: []*operators.Table{nil, right}, NoEventTime: true,
		Config: operatortest.Config{"on": operatortest.Config{"columns": "k"}, "regular": true, "prefix": "r_"}}
}

// TestRegularJoinWithHotKey repeats one row. What an epoch writes must not grow with the copies before it, and
// a partner must find them all, also on disk.
func TestRegularJoinWithHotKey(t *testing.T) {
	for _, right := range []*operators.Table{nil, {Key: []string{"k"}}} {
		for _, budget := range []int64{0, rigUnlimited} {
			r, copies := newTableRig(t, regularCase(right), budget), 0
			for _, n := range []int{1, 500, 3, 3, 3, 3, 200, 1} {
				r.send(0, 0, slices.Repeat([]rigRow{{k: 1}}, n))
				r.commit()
				copies += n
			}
			if r.written > 400 {
				t.Errorf("right %v, budget %d: the last row takes %d bytes of changelog", right, budget, r.written)
			}
			r.open()
			r.send(1, 0, []rigRow{{k: 1}, {k: 2}})
			r.commit()
			for _, n := range r.out {
				copies -= n
			}
			if copies != 0 {
				t.Errorf("right %v, budget %d: %d pairs are missing", right, budget, copies)
			}
		}
	}
}

// TestRowIDsStay pins the IDs, which are keys in state and in the targets of sinks.
func TestRowIDsStay(t *testing.T) {
	r := newTableRig(t, regularCase(&operators.Table{Key: []string{"k"}}), rigUnlimited)
	r.send(0, 0, []rigRow{{k: 1, id: 2, v: 3}, {k: 1, id: 2, v: 3}})
	r.send(1, 0, []rigRow{{k: 1, id: 4, v: 5}})
	r.commit()
	if want := (rigOutput{"1 2 3 556587222333929 4 5 ": 1, "1 2 3 556587222333930 4 5 ": 1}); !maps.Equal(r.out, want) || !slices.Equal(r.plan.Table.Key, []string{"row_id", "k"}) {
		t.Errorf("got %v by %v", r.out, r.plan.Table.Key)
	}
}

func TestRegularJoinFaults(t *testing.T) {
	for fault, edit := range map[string]func(*operatortest.Case){
		"pairs all rows, regardless of time": func(c *operatortest.Case) { c.Config["lateness"] = "1s" },
		"the right table has no key":         func(c *operatortest.Case) { c.Tables[1].Key = nil },
		`adds the column "row_id"`:           func(c *operatortest.Case) { c.Schemas[0] = operatortest.Schema(t, "k: int64, row_id: string") },
	} {
		c := regularCase(&operators.Table{Key: []string{"k"}})
		c.Schemas = slices.Repeat([]*columnar.Schema{operatortest.Schema(t, rigSchema)}, 2)
		edit(&c)
		if _, err := c.TryPlan(); err == nil || !strings.Contains(err.Error(), fault) {
			t.Errorf("got %v, want %s", err, fault)
		}
	}
}
