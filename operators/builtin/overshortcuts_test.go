package builtin

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/operatortest"
)

// overInputs are a table with a key, a table without one, and a stream.
var overInputs = []*operators.Table{{Key: []string{"id"}}, {}, nil}

func overCase(input *operators.Table, frame operatortest.Config, calls ...string) operatortest.Case {
	var compute operatortest.Map
	for i, call := range calls {
		compute = append(compute, [2]string{fmt.Sprint("c", i), call})
	}
	return operatortest.Case{Spec: overSpec, Table: input, Config: operatortest.Config{"by": "k", "order": "v % 100 desc", "frame": frame, "compute": compute}}
}

// changingRows draws the changes of one of overInputs. Without a key, rows repeat.
type changingRows struct {
	input *operators.Table
	held  []rigRow
	ids   int64
}

func (c *changingRows) next(rng *rand.Rand, n int, retracts bool) (changes []rigRow) {
	for range n {
		c.ids++
		row := rigRow{k: rng.Int64N(2), id: c.ids, v: rng.Int64N(400)}
		if c.input == nil || c.input.Key == nil {
			row.id %= 2
		}
		if retracts && c.input != nil && rng.IntN(3) > 0 {
			at := rng.IntN(len(c.held))
			old := c.held[at]
			c.held = slices.Delete(c.held, at, at+1)
			row.id, old.back = old.id, true
			if changes = append(changes, old); rng.IntN(2) == 0 {
				continue
			}
		}
		c.held, changes = append(c.held, row), append(changes, row)
	}
	rng.Shuffle(len(changes), func(a, b int) { changes[a], changes[b] = changes[b], changes[a] })
	return changes
}

// An instance that remembers the order of rows emits the same changes as new instances, which compute whole partitions.
func TestOverComputesOnlyNearbyRows(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	calls := [][]string{
		{"previous(v)"},
		{"previous(id, 0)", "next(v, 3, -1)", "previous(v, -2)"},
		{"sum(v / 7)", "stddev(v / 7)", "count_distinct(v % 3)", "last(id)", "nth_value(v, v % 9)", "p75(v)"},
		{"min(v)", "first_value(v) where v > 200"},
	}
	for i := range len(calls) * len(overInputs) {
		from := rng.IntN(6) - 4
		input, frame := overInputs[i%3], operatortest.Config{"from": fmt.Sprint(from), "to": fmt.Sprint(from + rng.IntN(3))}
		c, rows := overCase(input, frame, calls[i/3]...), changingRows{input: input}
		r, whole := newTableRig(t, c, rigUnlimited), newTableRig(t, c, rigUnlimited)
		for epoch := range 40 {
			changes := rows.next(rng, cmp.Or(map[int]int{0: 800, 20: 100}[epoch], 1+rng.IntN(4)), epoch > 0)
			if epoch == 30 { // memory is short for a while
				r.budget.SetLimit(0)
			}
			whole.open()
			for _, rig := range []*tableRig{r, whole} {
				clear(rig.out)
				rig.send(0, 0, changes)
				rig.commit()
			}
			r.budget.SetLimit(rigUnlimited)
			checkRigRows(t, fmt.Sprint(calls[i/3], frame, " in epoch ", epoch), r.out, whole.out)
		}
		checkRigRows(t, "a scan", r.scan(), whole.scan())
		used := r.used()
		if r.open(); r.used() >= used {
			t.Errorf("%v: the instance has held no order", calls[i/3])
		}
	}
}

// withFinalPlan returns a case that runs under operators.Plan.Final. All columns but one are read.
func withFinalPlan(c operatortest.Case, unread string) operatortest.Case {
	plan := c.Spec.Plan
	c.Spec = new(*c.Spec)
	c.Spec.Plan = func(in operators.PlanInput) (*operators.Plan, error) {
		p, err := plan(in)
		if err == nil {
			p.Final(p, slices.DeleteFunc(p.Output.Names(), func(name string) bool { return name == unread }))
		}
		return p, err
	}
	return c
}

// checkFinal compares the result of a plan's Final with that of the plan itself.
func checkFinal(t *testing.T, rng *rand.Rand, c operatortest.Case, unread string) {
	t.Helper()
	plain, final := newTableRig(t, c, rigUnlimited), newTableRig(t, withFinalPlan(c, unread), []int64{0, rigUnlimited}[rng.IntN(2)])
	silence := func() {
		if s, ok := final.op.(operator.Silencer); ok {
			s.Silence()
		}
	}
	silence()
	rows := changingRows{input: c.Table}
	for range 6 {
		changes := rows.next(rng, rng.IntN(300), false)
		if rng.IntN(2) == 0 { // an aborted epoch
			final.send(0, 0, changes)
			final.must(final.op.(operators.EpochFlusher).FlushEpoch(final.out))
			final.open()
			silence()
		}
		for _, rig := range []*tableRig{plain, final} {
			rig.send(0, 0, changes)
			rig.commit()
		}
	}
	want := rigOutput{}
	for text, n := range plain.scan() {
		if final.plan.Output.Index(unread) >= 0 { // it is the last column
			text = text[:strings.LastIndex(strings.TrimSpace(text), " ")] + " (null) "
		}
		want[text] += n
	}
	checkRigRows(t, "before the scan", final.out, rigOutput{})
	checkRigRows(t, fmt.Sprint(c.Config), final.scan(), want)
}

func TestFinalOver(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	whole := operatortest.Config{"to": "unbounded"}
	for _, c := range []operatortest.Case{
		overCase(nil, whole, "sum(v / 7)", "avg(v * 1e15)", "stddev(v / 7)", "count_distinct(v)", "max(id)"),
		overCase(nil, whole, "last(v)"),
		overCase(nil, whole, "collect(v) where v < 9"),
		overCase(nil, whole, "max_by(id, v % 2)"),
		overCase(nil, operatortest.Config{"from": "-2"}, "sum(v)"),
		overCase(nil, operatortest.Config{"unit": "groups", "from": "-2"}, "row_number()", "previous(id)", "sum(v)"),
	} {
		for i := range 4 {
			if c.Table = overInputs[rng.IntN(3)]; i == 2 {
				delete(c.Config, "order")
			}
			checkFinal(t, rng, c, []string{"", "row_id"}[i%2])
		}
	}
}

// One batch has more bytes than a round of lists takes.
func TestFinalOverOfALargeBatch(t *testing.T) {
	const n = 200_000
	r := newTableRig(t, withFinalPlan(overCase(nil, operatortest.Config{"from": "-1"}, "count()"), "row_id"), rigUnlimited)
	r.send(0, 0, make([]rigRow, n))
	r.commit()
	checkRigRows(t, "the result", r.scan(), rigOutput{"0 0 0 1 (null) ": 1, "0 0 0 2 (null) ": n - 1})
}

func TestFinalExtremesOfATable(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for _, input := range slices.Repeat(overInputs[:2], 2) {
		checkFinal(t, rng, operatortest.Case{Spec: registered("aggregate"), Table: input, Config: operatortest.Config{"by": "v", "compute": operatortest.Map{
			{"a", "max(id)"}, {"b", "min(string(id)) where k == 0"}, {"c", "max(id / 3) where id % 3 == 0"}, {"d", "count_distinct(id)"}}}}, "")
	}
}
