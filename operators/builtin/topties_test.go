package builtin

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/operatortest"
)

// sqlRank returns one more than the number of rows whose score is higher.
func sqlRank[T any](rows []T, row T, score func(T) int) int {
	rank := 1
	for _, other := range rows {
		if score(other) > score(row) {
			rank++
		}
	}
	return rank
}

// TestTopOfInputWindows ranks rows of overlapping windows, some of which end together, with and without ties.
func TestTopOfInputWindows(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for i := range testseed.Size(4, 16) {
		limit, ties := 1+rng.IntN(4), i%4 > 0
		c := operatortest.Case{Spec: topSpec, Schema: operatortest.Schema(t, "window_start: timestamp, window_end: timestamp, id: int64, n: int64"),
			Config: operatortest.Config{"rows": limit, "ties": ties, "order": "n desc", "window": operatortest.Config{"of": "input"}}}
		windows := map[[2]int64][]operatortest.Row{}
		for id := range 200 {
			end := int64(10 + id/25*10)
			w := [2]int64{end - 20 - rng.Int64N(2), end + 10*rng.Int64N(2)}
			row := operatortest.Row{Values: []any{w[0], w[1], id, rng.IntN(5)}, At: end - 1}
			c.Rows, windows[w] = append(c.Rows, row), append(windows[w], row)
		}
		score := func(r operatortest.Row) int {
			if ties {
				return r.Values[3].(int)
			}
			return 1000*r.Values[3].(int) - r.Values[2].(int)
		}
		for w, rows := range windows {
			for _, r := range rows {
				if rank := sqlRank(rows, r, score); rank <= limit {
					c.Want = append(c.Want, fmt.Sprintf("%d %d %d %d %d @%d", w[0], w[1], r.Values[2], r.Values[3], rank, w[1]-1))
				}
			}
		}
		operatortest.Test(t, c)
	}
}

func TestTopOfRowsOutsideTheirWindow(t *testing.T) {
	const cause = ": window: input needs rows whose event time is before their window_end"
	operatortest.Test(t, operatortest.Case{Spec: topSpec, Schema: operatortest.Schema(t, "window_end: timestamp|null, n: int64"),
		Config: operatortest.Config{"rows": 1, "order": "n desc", "window": operatortest.Config{"of": "input"}},
		Rows:   []operatortest.Row{{Values: []any{10, 1}, At: 9}, {Values: []any{10, 2}, At: 10}, {Values: []any{nil, 3}, At: 10}},
		Want:   []string{"10 1 1 @9", "errors: 10 2 @10" + cause, "errors: null 3 @10" + cause}})
}

// TestTopTablesWithTies ranks a stream, a table and a table without a key. Null ranks last.
func TestTopTablesWithTies(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for i := range testseed.Size(6, 24) {
		limit, input := 1+rng.IntN(6), []*operators.Table{nil, {Key: []string{"id"}}, {}}[i%3]
		c := operatortest.Case{Spec: topSpec, Schema: operatortest.Schema(t, "shop: string|null, id: int64, amount: int64|null"), NoEventTime: true, Table: input,
			Config: operatortest.Config{"rows": limit, "ties": true, "by": "shop", "order": "amount"}, Want: []string{}}
		keyed, held := input != nil && input.Key != nil, map[int][]any{}
		for id := range 10 + rng.IntN(150) {
			if input != nil {
				id = rng.IntN(25)
			}
			if old, ok := held[id]; ok {
				c.Rows = append(c.Rows, operatortest.Row{Values: old, Split: int32(id % 3), Back: true})
				if delete(held, id); rng.IntN(3) == 0 {
					continue
				}
			}
			held[id] = []any{[]any{"x", "y", nil}[rng.IntN(3)], id, []any{nil, nil, 1, 2, 3, 4, 5}[rng.IntN(7)]}
			if !keyed {
				held[id][1] = id % 3 // so that rows repeat
			}
			c.Rows = append(c.Rows, operatortest.Row{Values: held[id], Split: int32(id % 3)})
		}
		groups := map[any][][]any{}
		for _, row := range held {
			groups[row[0]] = append(groups[row[0]], row)
		}
		score := func(row []any) int { return -cmp.Or[any](row[2], 99).(int) }
		for _, rows := range groups {
			slices.SortFunc(rows, func(a, b []any) int { return a[1].(int) - b[1].(int) })
			ties := map[int]int{}
			for _, row := range rows {
				rank := sqlRank(rows, row, score)
				text := fmt.Sprintf("%s %d %s %d", show(row[0]), row[1], show(row[2]), rank)
				if ties[rank]++; !keyed {
					text += fmt.Sprint(" ", ties[rank])
				}
				if rank <= limit {
					c.Want = append(c.Want, text)
				}
			}
		}
		operatortest.Test(t, c)
	}
}

// A stream keeps only the rows that are among the top.
func TestTopWithTiesForgetsDisplacedRows(t *testing.T) {
	r := newTableRig(t, operatortest.Case{Spec: topSpec, Config: operatortest.Config{"rows": 2, "ties": true, "order": "v desc"}}, rigUnlimited)
	for v := range int64(50) {
		r.send(0, 0, []rigRow{{id: 1, v: v}, {id: 2, v: v}, {id: 3, v: v}, {id: 4, v: -v - 1}})
		r.commit()
	}
	checkRigRows(t, "the result", r.out, rigOutput{"0 1 49 1 1 ": 1, "0 2 49 1 2 ": 1, "0 3 49 1 3 ": 1})
	if entries := r.entries(); entries != 5 {
		t.Errorf("state has %d entries, want a group, a level and three rows", entries)
	}
}

func TestTopWindowFaults(t *testing.T) {
	type config = operatortest.Config
	for _, c := range []struct {
		schema string
		window any
		want   string
	}{
		{"n: int64", config{"of": "input"}, "the input has no windows: it lacks the timestamp column window_end"},
		{"n: int64, window_end: int64", config{"of": "input"}, "the input has no windows"},
		{"n: int64, window_end: timestamp", config{"of": "input", "tumbling": "1m"}, "the windows are those of the input, so tumbling does not apply; remove tumbling [window]"},
		{"n: int64", config{"lateness": "1m"}, "the window has no length; write {tumbling: 1m}, or input for the windows that the input has"},
		{"n: int64", config{"of": "1m"}, `"1m" is not a window; write {tumbling: 1m}, or input`},
		{"n: int64, tie: int64", nil, `top adds a column "tie", which already exists; rename it first [duplicate]`},
	} {
		of := operatortest.Case{Spec: topSpec, Schema: operatortest.Schema(t, c.schema), Config: config{"rows": 1, "ties": true, "order": "n"}}
		if c.window != nil {
			of.Config["window"] = c.window
		}
		if _, err := of.TryPlan(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s, window %v: %v, want %s", c.schema, c.window, err, c.want)
		}
	}
}
