package builtin

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

// rangeConditions compare a stream with a table. The last two fail for some rows of either.
var rangeConditions = []string{
	"v >= r_v and v < r_v + r_id % 20",
	"r_v > v",
	"id != r_id and v <= r_v and r_v <= v + id % 9",
	"v >= r_v and v <= r_v + 40 % (r_id % 50)",
	"v - 7 % (id % 40) <= r_v and 5 % (r_id % 60) < 9 and r_v < v + 3",
}

// orderedOutput lists results and failures, each in their order.
type orderedOutput struct {
	rigOutput
	rows, failed []string
}

func (o *orderedOutput) Emit(b *columnar.Batch) error {
	for i := range b.Selected() {
		o.rows = append(o.rows, rigText(b, i))
	}
	return nil
}

func (o *orderedOutput) RowError(b *columnar.Batch, row int32, _ error) {
	o.failed = append(o.failed, rigText(b, row))
}

// listing gives an operator's results to out.
type listing struct {
	operators.Operator
	out *orderedOutput
}

func (l listing) Process(input int, b *columnar.Batch, _ operators.Output) error {
	return l.Operator.Process(input, b, l.out)
}

// sendListed is like send, and lists the results.
func (r *tableRig) sendListed(input int, rows []rigRow, out *orderedOutput) {
	op := r.op
	r.op = listing{op, out}
	defer func() { r.op = op }()
	r.send(input, 0, rows)
}

// compareWithAllPairs runs each range condition as it is, and in a form in which the join finds no range.
func compareWithAllPairs(t *testing.T, c operatortest.Case, run func(c operatortest.Case, rng *rand.Rand, out *orderedOutput)) {
	seed := testseed.Get(t)
	for i, where := range rangeConditions {
		for k, keep := range []string{"inner", "left", "matched", "unmatched"} {
			var outs [2]orderedOutput
			for n, text := range []string{where, fmt.Sprintf("(%s) ? true : false", where)} {
				c.Config["on"] = operatortest.Config{"columns": []string{"k"}[:(i+k)%2]}
				c.Config["where"], c.Config["keep"], c.Config["prefix"] = text, keep, "r_"
				run(c, rand.New(rand.NewPCG(seed, uint64(4*i+k))), &outs[n])
			}
			if got, want := outs[0], outs[1]; !slices.Equal(got.rows, want.rows) || !slices.Equal(got.failed, want.failed) || len(want.rows) == 0 && keep != "unmatched" {
				t.Errorf("%s, keep %s: %d rows and %d failures differ from the %d and %d of all pairs", where, keep, len(got.rows), len(got.failed), len(want.rows), len(want.failed))
			}
		}
	}
}

func randomRanges(rng *rand.Rand, n int, at int64) (rows []rigRow) {
	for range n {
		rows = append(rows, rigRow{k: rng.Int64N(2), id: rng.Int64N(200), v: rng.Int64N(500), at: at + rng.Int64N(10)})
	}
	return rows
}

func TestJoinSearchesRangesOfAChangingTable(t *testing.T) {
	for _, lookup := range []bool{false, true} {
		c := operatortest.Case{Spec: joinSpec, Tables: []*operators.Table{nil, {Key: []string{"k", "id"}}}, Changes: true, NoEventTime: lookup, Config: operatortest.Config{}}
		compareWithAllPairs(t, c, func(c operatortest.Case, rng *rand.Rand, out *orderedOutput) {
			r := newTableRig(t, c, rigUnlimited)
			r.send(1, 0, randomRanges(rng, 200, 0))
			for at := int64(10); at < 250; at += 10 {
				changes := randomRanges(rng, rng.IntN(30), at)
				for i := range changes {
					changes[i].back = rng.IntN(4) == 0
				}
				switch event := rng.IntN(12); {
				case event == 0 && lookup:
					r.send(1, at, randomRanges(rng, 150, at))
					r.must(r.op.(operator.Completer).Complete(at))
				case event == 1:
					r.send(1, 0, []rigRow{{id: 1000 + at, v: at, at: at}})
					r.send(1, 0, []rigRow{{id: 1000 + at, omitsV: true, at: at + 1}})
				case event == 2:
					r.open()
				case event == 3:
					r.budget.SetLimit(0)
					r.commit()
					r.budget.SetLimit(rigUnlimited)
				default:
					r.send(1, 0, changes)
				}
				r.advance(at+10, at-20)
				r.sendListed(0, randomRanges(rng, 15, at-5), out)
				r.commit()
			}
		})
	}
}

func TestBoundedJoinSearchesRanges(t *testing.T) {
	c := operatortest.Case{Spec: joinSpec, Tables: []*operators.Table{nil, nil}, Config: operatortest.Config{"regular": true}}
	compareWithAllPairs(t, c, func(c operatortest.Case, rng *rand.Rand, out *orderedOutput) {
		r := newTableRig(t, withFinalPlan(c, "row_id"), rigUnlimited)
		for input := range 2 {
			r.send(input, 0, randomRanges(rng, 50+rng.IntN(200), 0))
		}
		r.commit()
		r.must(r.op.(operators.TableScanner).ScanTable(out))
	})
}

// The ranges are charged while there is room for them. Without room the join gives the same results.
func TestJoinRangesStayWithinTheBudget(t *testing.T) {
	const ranges = 20_000
	c := indexedCase("id")
	c.NoEventTime, c.Config["where"] = true, "id >= r_id and id <= r_id + 1"
	r, table := newTableRig(t, c, rigUnlimited), make([]rigRow, ranges)
	for id := range table {
		table[id].id = int64(id)
	}
	r.send(1, 0, table)
	r.commit()
	lookUp := func() int64 {
		clear(r.out)
		r.send(0, 0, []rigRow{{id: 7}, {id: 7}, {id: 7}})
		checkRigRows(t, "the result", r.out, rigOutput{rigRowText(0, 7, 0, 0, 6): 3, rigRowText(0, 7, 0, 0, 7): 3})
		return r.task.View("op").MemoryBytes()
	}
	loaded := lookUp()
	r.budget.SetLimit(1 << 20)
	if freed := loaded - lookUp(); freed < 40*ranges {
		t.Errorf("a small budget has freed %d bytes", freed)
	}
}
