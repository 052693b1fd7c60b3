package builtin

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/operatortest"
)

// sessionsOf is the reference model: the rows of a key by time, cut where none has come for
// the gap, or where the pane of a row, as long as the gap, would end later than longest
// after the session's start.
func sessionsOf(rows []event, gap, longest int64) (all [][]event) {
	slices.SortStableFunc(rows, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	pane := func(e event) int64 { return floorDiv(e.at, gap) }
	for _, e := range rows {
		if n := len(all); n > 0 {
			current := all[n-1]
			last := current[len(current)-1]
			if e.at-last.at < gap && (pane(e) == pane(last) || (pane(e)+1)*gap-current[0].at <= longest) {
				all[n-1] = append(current, e)
				continue
			}
		}
		all = append(all, []event{e})
	}
	return all
}

func floorDiv(a, b int64) int64 {
	q := a / b
	if a%b < 0 {
		q--
	}
	return q
}

// TestSessionsAgainstNaiveModel compares sessions of random rows with their definition,
// under everything that operatortest does.
func TestSessionsAgainstNaiveModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range testseed.Size(3, 8) {
		gap := 50_000 + rng.Int64N(1_500_000)
		longest := gap * (2 + rng.Int64N(6))
		lateness, outOfOrder := []int64{0, 300_000}[rng.IntN(2)], []int64{0, 700_000, 2_000_000}[rng.IntN(3)]
		events := randomEvents(rng, 20+rng.IntN(150))
		c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, eventSchema), OutOfOrder: outOfOrder, Want: []string{},
			Config: operatortest.Config{"by": "page",
				"window":  operatortest.Config{"session": fmt.Sprintf("%dus", gap), "longest": fmt.Sprintf("%dus", longest), "lateness": fmt.Sprintf("%dus", lateness)},
				"compute": operatortest.Map{{"n", "count()"}, {"shares", "sum(share)"}, {"kinds", "count_distinct(ad)"}, {"first", "min(seen)"}, {"prices", "count_distinct(price)"}}}}
		groups := map[any][]event{}
		high := map[int32]int64{}
		for _, e := range events {
			c.Rows = append(c.Rows, e.row())
			if w, ok := high[e.split]; ok && w-outOfOrder >= e.at+1+lateness {
				c.Want = append(c.Want, fmt.Sprintf("late: %s %s %s %s %d %v @%d", show(e.ad), show(e.page), show(e.price), show(e.share), e.at, e.at%2 == 0, e.at))
			} else {
				groups[e.page] = append(groups[e.page], e)
			}
			if w, ok := high[e.split]; !ok || e.at > w {
				high[e.split] = e.at
			}
		}
		for page, rows := range groups {
			for _, s := range sessionsOf(rows, gap, longest) {
				end := s[len(s)-1].at + gap
				var prices []string
				for _, p := range values[int64](s, func(e event) any { return e.price }) {
					prices = append(prices, fmt.Sprint(p))
				}
				c.Want = append(c.Want, strings.Join([]string{show(page), fmt.Sprint(s[0].at), fmt.Sprint(end), fmt.Sprint(len(s)),
					exactly(values[float64](s, func(e event) any { return e.share }), 1), fmt.Sprint(distinctOf(values[string](s, func(e event) any { return e.ad }))),
					fmt.Sprint(s[0].at), fmt.Sprint(distinctOf(prices)), fmt.Sprint("@", end-1)}, " "))
			}
		}
		operatortest.Test(t, c)
	}
}

// One session of three days became three overlapping ones, although the file set no limit.
func TestOnlyAGapEndsASession(t *testing.T) {
	const hour, hours = 3_600_000_000, 72
	c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "n: int64"),
		Config: operatortest.Config{"window": operatortest.Config{"session": "2h", "lateness": "0s"}, "compute": operatortest.Map{{"n", "count()"}}},
		Want:   []string{fmt.Sprintf("0 %d %d @%d", (hours+1)*hour, hours, (hours+1)*hour-1)}}
	for at := range int64(hours) {
		c.Rows = append(c.Rows, operatortest.Row{Values: []any{1}, At: at * hour})
	}
	operatortest.Test(t, c)
}
