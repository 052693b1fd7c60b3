package builtin

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

func clicksAndUsers(t *testing.T) operatortest.Case {
	return operatortest.Case{
		Spec:    joinSpec,
		Schemas: []*columnar.Schema{operatortest.Schema(t, "user: string|null, page: int64"), operatortest.Schema(t, "name: string, id: string, city: string|null")},
		Tables:  []*operators.Table{nil, {Key: []string{"id"}}},
		Changes: true,
		Config:  operatortest.Config{"on": operatortest.Config{"left": "user", "right": "id"}, "keep": "left"},
	}
}

func TestJoinWithTable(t *testing.T) {
	c := clicksAndUsers(t)
	c.Rows = []operatortest.Row{
		{Values: []any{"Ann", "a", "Rome"}, At: 10 - operator.Ever, Input: 1},
		{Values: []any{"Bob", "b", nil}, At: 500 - operator.Ever, Input: 1},
		{Values: []any{"Anna", "a", "Rome"}, At: 20, Input: 1},
		{Values: []any{"Anne", "a", "Oslo"}, At: 15, Input: 1}, // takes effect at 20
		{Values: []any{"", "b", nil}, At: 30, Input: 1, Back: true},
		{Values: []any{"a", 1}, At: 5},
		{Values: []any{"a", 2}, At: 20},
		{Values: []any{"b", 3}, At: 29},
		{Values: []any{"b", 4}, At: 30},
		{Values: []any{"c", 5}, At: 30},
		{Values: []any{nil, 6}, At: 30},
		{Values: []any{"a", 7}, At: 29}, // late
	}
	c.Want = []string{"a 1 Ann Rome @5", "a 2 Anne Oslo @20", "b 3 Bob null @29", "b 4 null null @30", "c 5 null null @30", "null 6 null null @30", "late: a 7 @29"}
	operatortest.Test(t, c)
}

// TestJoinWithComputedTable joins with what is there when a row comes.
func TestJoinWithComputedTable(t *testing.T) {
	c := clicksAndUsers(t)
	c.Changes, c.Config["keep"] = false, "inner"
	c.Rows = []operatortest.Row{
		{Values: []any{"a", 1}, At: 5},
		{Values: []any{"Ann", "a", "Rome"}, Input: 1},
		{Values: []any{"a", 2}, At: 6},
		{Values: []any{"Anna", "a", "Rome"}, Input: 1},
		{Values: []any{"Ann", "a", "Rome"}, Input: 1, Back: true}, // from another task, and later than the new row
		{Values: []any{"a", 3}, At: 7},
		{Values: []any{"Anna", "a", "Rome"}, Input: 1, Back: true},
		{Values: []any{"a", 4}, At: 8},
	}
	c.Want = []string{"a 2 Ann Rome @6", "a 3 Anna Rome @7"}
	operatortest.Test(t, c)
}

func TestJoinWithTableFaults(t *testing.T) {
	for _, c := range []struct {
		name   string
		value  any
		tables []*operators.Table
		want   string
	}{
		{"keep", "inner", nil, ""},
		{"keep", "full", nil, "a stream-table join cannot emit unmatched table rows; use keep: left to emit unmatched stream rows, or add regular: true to keep all rows and get a table [join-keep]"},
		{"within", operatortest.Config{"apart": "1h"}, nil, "a stream is joined with the table as of each row's event time, so no interval applies; remove within [join-within]"},
		{"on", operatortest.Config{"left": "user", "right": "name"}, nil, ""},
		{"on", operatortest.Config{"left": "page", "right": "id"}, nil, "on compares page (int64) with id (string); convert one, for instance set: {page: string(page)} [type-mismatch]"},
		{"keep", "inner", []*operators.Table{nil, {}}, "the table has no key, so its rows cannot be told apart; keep the key columns, or give it a key with the table operator [join-key]"},
		{"keep", "unmatched", []*operators.Table{{Key: []string{"user"}}, nil}, "keep: unmatched emits left rows, but a stream-table join cannot emit the table's rows; make the stream the left input [join-keep]"},
	} {
		of := clicksAndUsers(t)
		if of.Config[c.name] = c.value; c.tables != nil {
			of.Tables = c.tables
		}
		_, err := of.TryPlan()
		if (err == nil) != (c.want == "") || err != nil && !operatortest.Contains(err, c.want) {
			t.Errorf("%s %v: %v, want %s", c.name, c.value, err, c.want)
		}
	}
}

// TestJoinWithTableAgainstNaiveModel compares with a loop over all changes for each row.
func TestJoinWithTableAgainstNaiveModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range testseed.Size(4, 20) {
		c := clicksAndUsers(t)
		c.OutOfOrder = []int64{0, 500_000}[rng.IntN(2)]
		lateness := []int64{0, 700_000, 3_000_000}[rng.IntN(3)]
		keep := []string{"inner", "left"}[rng.IntN(2)]
		c.Config["keep"], c.Config["lateness"] = keep, fmt.Sprintf("%dus", lateness)
		now := map[[2]int]int64{}
		for n := range 200 {
			split := [2]int{rng.IntN(2), rng.IntN(2)} // input and split
			now[split] += rng.Int64N(200_000)
			row := operatortest.Row{Input: split[0], Split: int32(split[1]), At: now[split] - rng.Int64N(600_000)}
			key := fmt.Sprint("k", rng.IntN(4))
			if row.Values = []any{key, n}; split[0] == 1 {
				row.Values, row.Back = []any{fmt.Sprint("n", n), key, nil}, rng.IntN(5) == 0
				if now[split] < 2_000_000 {
					row.At -= operator.Ever
				}
			}
			c.Rows = append(c.Rows, row)
		}
		c.Want = asOf(c, lateness, keep == "left")
		if operatortest.Test(t, c); t.Failed() {
			return
		}
	}
}

// asOf returns what a join with a table has to emit, by its definition.
func asOf(c operatortest.Case, lateness int64, kept bool) (want []string) {
	type version struct {
		operatortest.Row
		offset int
	}
	var versions []version
	top := map[int32]int64{}
	for i, r := range c.Rows {
		if r.Input == 0 {
			continue
		}
		if t, ok := top[r.Split]; ok {
			r.At = max(r.At, t)
		}
		top[r.Split] = r.At
		versions = append(versions, version{r, i})
	}
	clear(top)
	for _, r := range c.Rows {
		if r.Input == 1 {
			continue
		}
		t, began := top[r.Split]
		top[r.Split] = max(r.At, t)
		if !began {
			top[r.Split] = r.At
		}
		if began && t-c.OutOfOrder >= r.At+1+lateness {
			want = append(want, fmt.Sprintf("late: %s %d @%d", r.Values[0], r.Values[1], r.At))
			continue
		}
		var last *version
		for i, v := range versions {
			if v.Values[1] == r.Values[0] && v.At <= r.At && (last == nil || v.At > last.At || v.At == last.At && v.Split >= last.Split) {
				last = &versions[i]
			}
		}
		switch {
		case last != nil && !last.Back:
			want = append(want, fmt.Sprintf("%s %d %s null @%d", r.Values[0], r.Values[1], last.Values[0], r.At))
		case kept:
			want = append(want, fmt.Sprintf("%s %d null null @%d", r.Values[0], r.Values[1], r.At))
		}
	}
	return want
}
