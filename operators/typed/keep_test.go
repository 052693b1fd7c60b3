package typed

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/operatortest"
)

type numbered struct{ Number int64 }

// numberCopies emits N results for a row, and numbers them by key. Its state is large enough to be cached.
func numberCopies(c struct{ Cache bool }) Process[order, []int64, numbered] {
	return Process[order, []int64, numbered]{CacheState: c.Cache, Row: func(k *Key[[]int64, numbered], o order) error {
		if k.State == nil {
			k.State = make([]int64, 300)
		}
		for range o.N {
			k.State[0]++
			k.Emit(numbered{k.State[0]})
		}
		switch o.Do {
		case "fail":
			return errors.New("failed")
		case "set":
			k.SetTimer(k.Time())
		}
		return nil
	}}
}

func keepCase(t *testing.T, rows ...operatortest.Row) operatortest.Case {
	return operatortest.Case{Spec: mustKeyed(t, numberCopies), Config: operatortest.Config{"by": "key", "keep": true}, Rows: rows,
		Schema: operatortest.Schema(t, "note: string|null, key: string, do: string, n: int64, id: int64")}
}

func TestKeepAgainstNaiveModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for i := range testseed.Size(4, 12) {
		c := keepCase(t)
		c.Config["cache"], c.NoEventTime = i%2 == 0, i%4 >= 2
		c.OutOfOrder = 10 * ms
		for id := range int64(20 + rng.IntN(40)) {
			note := []any{nil, fmt.Sprint("note", id)}[rng.IntN(2)]
			do := []string{"pass", "pass", "pass", "fail"}[rng.IntN(4)]
			n := []int64{0, 1, 1, 1, 3}[rng.IntN(5)]
			if id == 7 && i == 0 {
				n = 1100 // more than are emitted at once
			}
			c.Rows = append(c.Rows, operatortest.Row{Values: []any{note, fmt.Sprint("k", rng.IntN(3)), do, n, id}, At: (id + rng.Int64N(5)) * ms})
		}
		ordered, numbers := slices.Clone(c.Rows), map[any]int{}
		if !c.NoEventTime {
			slices.SortStableFunc(ordered, func(a, b operatortest.Row) int { return cmp.Compare(a.At, b.At) })
		}
		for _, r := range ordered {
			v, at := r.Values, fmt.Sprintf(" @%d", r.At)
			if c.NoEventTime {
				at = ""
			}
			row := fmt.Sprintf("%v %v %v %v %v", cmp.Or(v[0], "null"), v[1], v[2], v[3], v[4])
			if v[2] == "fail" {
				c.Want = append(c.Want, "errors: "+row+at+": failed")
				continue
			}
			for range v[3].(int64) {
				numbers[v[1]]++
				c.Want = append(c.Want, fmt.Sprintf("%s %d%s", row, numbers[v[1]], at))
			}
		}
		operatortest.Test(t, c)
	}
}

func TestKeepFailsAStrayTimerWithItsKey(t *testing.T) {
	c := keepCase(t, operatortest.Row{Values: []any{"x", "a", "set", 1, 7}, At: 5})
	c.Want = []string{"x a set 1 7 1 @5", "errors: null a null null null null @5: " + errNoTimer.Error()}
	expectRows(t, c)
}

func TestKeepLimitsTheCopiesOfARow(t *testing.T) {
	c := keepCase(t, operatortest.Row{Values: []any{strings.Repeat("x", 1<<20), "a", "", 3000, 1}, At: 1}, operatortest.Row{Values: []any{"y", "a", "", 1, 2}, At: 2})
	got := slices.Sorted(slices.Values(operatortest.Run(t, c)))
	if len(got) != 2 || !strings.Contains(got[0], "3000 results with a copy of this row would take 2999 MiB") || got[1] != "y a  1 2 1 @2" {
		t.Errorf("got %d rows: %.100q", len(got), got)
	}
}

func TestKeepFaults(t *testing.T) {
	type none = struct{}
	for want, s := range map[string]*operators.Spec{
		"keep:1:1: under_test has a timer, whose results have no row to keep; remove keep": mustKeyed(t, obey),
		`keep:1:1: under_test: with the columns of the kept row, column "note"`:            mustKeyed(t, inert[none, order, none, struct{ Note string }]),
	} {
		c := keepCase(t)
		c.Spec = s
		if _, err := c.TryPlan(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestKeepGivesWayToTheConfig(t *testing.T) {
	type config struct{ Keep int64 }
	c := keepCase(t, operatortest.Row{Values: []any{"x", "a", "", 1, 7}, At: 5})
	c.Spec = mustKeyed(t, func(c config) Process[order, struct{}, numbered] {
		return Process[order, struct{}, numbered]{Row: func(k *Key[struct{}, numbered], _ order) error {
			k.Emit(numbered{c.Keep})
			return nil
		}}
	})
	c.Config["keep"], c.Want = 3, []string{"a 3 @5"}
	expectRows(t, c)
}
