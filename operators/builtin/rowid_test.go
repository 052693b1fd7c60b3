package builtin

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/operatortest"
)

// numberedCase is a table with row_id whose rows of rigSchema bring their own hashes, as v.
func numberedCase(t *testing.T, final bool) operatortest.Case {
	s := *tableSpec
	s.Plan = func(in operators.PlanInput) (*operators.Plan, error) {
		in.Inputs[0] = operatortest.Schema(t, "k: int64, id: int64")
		p, err := tableSpec.Plan(in)
		if err != nil {
			return nil, err
		}
		in.Inputs[0], p.Before = p.Output, nil
		if final {
			p.Final(p, nil)
		}
		return p, nil
	}
	return operatortest.Case{Spec: &s, Config: operatortest.Config{"row_id": "v"}, Schema: operatortest.Schema(t, rigSchema), Table: &operators.Table{}, NoEventTime: true}
}

// Retractions come in any order within an epoch. With hashes far apart, the IDs are those of a run that sees only
// the remaining rows. With colliding ones, each row still has an ID of its own.
func TestRowIDs(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for i := range 4 {
		collide := i >= 2
		r := newTableRig(t, numberedCase(t, false), int64(i%2)*rigUnlimited)
		var held []rigRow
		for range 20 {
			var epoch []rigRow
			for range 12 {
				k := rng.Int64N(12)
				row := rigRow{k: k, v: k << 32}
				if collide {
					row.v = k / 2
				}
				held, epoch = append(held, row), append(epoch, row)
				if at := rng.IntN(len(held)); rng.IntN(6) > 0 {
					epoch = append(epoch, rigRow{k: held[at].k, v: held[at].v, back: true})
					held = append(held[:at], held[at+1:]...)
				}
			}
			rng.Shuffle(len(epoch), func(a, b int) { epoch[a], epoch[b] = epoch[b], epoch[a] })
			r.send(0, 0, epoch[:5])
			r.open()
			r.send(0, 0, epoch)
			r.commit()
		}
		final := newTableRig(t, numberedCase(t, true), rigUnlimited)
		final.send(0, 0, held)
		checkRigRows(t, "a scan", r.scan(), r.out)
		checkNumbered(t, r.out, held)
		checkNumbered(t, final.out, held)
		if !collide {
			checkRigRows(t, "the result", r.out, final.out)
		}
		for j := range held {
			held[j].back = true
		}
		r.send(0, 0, held)
		r.commit()
		if n := r.entries(); n != 0 || len(r.out) != 0 {
			t.Errorf("an empty table has %d entries and the rows %v", n, r.out)
		}
	}
}

func checkNumbered(t *testing.T, out rigOutput, rows []rigRow) {
	t.Helper()
	got, want := rigOutput{}, rigOutput{}
	ids := map[string]bool{}
	for text, copies := range out {
		got[strings.Fields(text)[0]] += copies
		ids[strings.Fields(text)[2]] = true
	}
	for _, row := range rows {
		want[fmt.Sprint(row.k)]++
	}
	checkRigRows(t, "the rows", got, want)
	if len(ids) != len(rows) {
		t.Errorf("%d rows have %d IDs", len(rows), len(ids))
	}
}

func TestRowIDsFollowTheContract(t *testing.T) {
	c := numberedCase(t, false)
	for i := range 150 {
		c.Rows = append(c.Rows, operatortest.Row{Values: []any{i % 25, 0, i % 25 << 32}, Split: int32(i % 5), Back: i/25%3 == 2})
	}
	operatortest.Test(t, c)
}

func TestRowIDFaults(t *testing.T) {
	for want, config := range map[string]operatortest.Config{
		`table needs "key"`:         {},
		`column "k" already exists`: {"row_id": "k"},
		"key does not apply":        {"row_id": "n", "key": "k"},
		"expire does not apply":     {"row_id": "n", "expire": "1h"},
	} {
		_, err := operatortest.Case{Spec: tableSpec, Config: config, Schema: operatortest.Schema(t, rigSchema)}.TryPlan()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %s", config, err, want)
		}
	}
}
