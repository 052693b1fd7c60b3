package match

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/operatortest"
)

// modelStep holds for amounts that leave the remainder rest, and also exceed that of the step above, if there is one.
type modelStep struct {
	absent      bool
	times, rest int
	above       int // -1 for none
}

type payment struct {
	at            int64
	split, amount int
}

// attempt is the fate of the match that begins with one row.
type attempt struct {
	first, last int
	end         int64
	byTimer     bool
	amounts     []int // by step
}

// attemptFrom searches a key's rows step by step, without regard to other matches.
func attemptFrom(rows []payment, first int, steps []modelStep, within int64) (a attempt, found bool) {
	a = attempt{first: first, last: first - 1, amounts: make([]int, len(steps))}
	holds := func(s modelStep, i int) bool {
		return rows[i].amount%3 == s.rest && (s.above < 0 || rows[i].amount > a.amounts[s.above])
	}
	inTime := func(i int) bool { return i < len(rows) && rows[i].at < rows[first].at+within }
	var barred []modelStep
	isBarred := func(i int) bool { return slices.ContainsFunc(barred, func(s modelStep) bool { return holds(s, i) }) }
	for n, s := range steps {
		if s.absent {
			barred = append(barred, s)
			continue
		}
		for range s.times {
			for a.last++; inTime(a.last) && !holds(s, a.last); a.last++ {
				if isBarred(a.last) || a.last == first {
					return a, false
				}
			}
			if !inTime(a.last) {
				return a, false
			}
			a.amounts[n], a.end, barred = rows[a.last].amount, rows[a.last].at, nil
		}
	}
	if a.byTimer = barred != nil; a.byTimer {
		a.end = rows[first].at + within
	}
	for i := a.last + 1; inTime(i); i++ {
		if isBarred(i) {
			return a, false
		}
	}
	return a, true
}

func modelMatches(rows []payment, steps []modelStep, within int64, overlap bool) (matches []attempt) {
	var all []attempt
	for first := range rows {
		if a, found := attemptFrom(rows, first, steps, within); found {
			all = append(all, a)
		}
	}
	slices.SortStableFunc(all, func(a, b attempt) int {
		if a.byTimer {
			return 0 // their ends are in the order of their starts
		}
		return cmp.Compare(a.last, b.last)
	})
	for _, a := range all {
		if overlap || len(matches) == 0 || a.first > matches[len(matches)-1].last {
			matches = append(matches, a)
		}
	}
	return matches
}

func randomSteps(rng *rand.Rand) (steps []modelStep, configs []config, compute operatortest.Map) {
	for i := range 1 + rng.IntN(4) {
		s, name := modelStep{absent: i > 0 && rng.IntN(3) == 0, times: 1 + rng.IntN(2), rest: rng.IntN(3), above: -1}, fmt.Sprint("s", i)
		condition := fmt.Sprint("amount % 3 == ", s.rest)
		if earlier := rng.IntN(2*i + 1); earlier < i && !steps[earlier].absent {
			s.above, condition = earlier, fmt.Sprintf("%s and amount > s%d.amount", condition, earlier)
		}
		if steps = append(steps, s); s.absent {
			configs = append(configs, absent(name, condition))
			continue
		}
		configs = append(configs, config{"": name, "where": condition, "times": s.times})
		compute = append(compute, [2]string{name, name + ".amount"})
	}
	return steps, configs, compute
}

func TestMatchAgainstNaiveModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for i := range testseed.Size(100, 500) {
		steps, configs, compute := randomSteps(rng)
		within, overlap := []int64{1000, 4000, 20_000}[rng.IntN(3)], rng.IntN(2) == 0
		c := operatortest.Case{Spec: matchSpec, Schema: operatortest.Schema(t, paymentSchema), Want: []string{},
			Config: config{"by": "card", "within": fmt.Sprintf("%dus", within), "steps": configs, "compute": compute, "overlap": overlap}}
		byCard, clocks := map[string][]payment{}, [2]int64{}
		for range 20 + rng.IntN(80) {
			card, p := []string{"a", "b"}[rng.IntN(2)], payment{split: rng.IntN(2), amount: rng.IntN(30)}
			clocks[p.split] += 500 * rng.Int64N(3)
			p.at = clocks[p.split]
			byCard[card] = append(byCard[card], p)
			c.Rows = append(c.Rows, operatortest.Row{Values: []any{card, p.amount, "sale"}, At: p.at, Split: int32(p.split)})
		}
		for card, rows := range byCard {
			slices.SortStableFunc(rows, func(a, b payment) int { return cmp.Or(cmp.Compare(a.at, b.at), a.split-b.split) })
			for _, a := range modelMatches(rows, steps, within, overlap) {
				text := fmt.Sprint(card, " ", rows[a.first].at, a.end)
				for n, s := range steps {
					if !s.absent {
						text += fmt.Sprint(" ", a.amounts[n])
					}
				}
				c.Want = append(c.Want, fmt.Sprintf("%s @%d", text, a.end))
			}
		}
		expectRows(t, c)
		if i%testseed.Size(100, 50) == 0 {
			operatortest.Test(t, c)
		}
	}
}
