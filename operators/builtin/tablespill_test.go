package builtin

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/statestore"
)

const rigHour = int64(3600_000_000)

// verbsOverTables returns the verbs that read and emit tables. The first input is keyed by id, the second by k.
func verbsOverTables() map[string]operatortest.Case {
	byID, byK := &operators.Table{Key: []string{"id"}}, &operators.Table{Key: []string{"k"}}
	join := func(left, keep string) operatortest.Case {
		return operatortest.Case{Spec: joinSpec, Tables: []*operators.Table{byID, byK}, NoEventTime: true,
			Config: operatortest.Config{"on": operatortest.Config{"left": left, "right": "k"}, "keep": keep, "prefix": "r_"}}
	}
	return map[string]operatortest.Case{
		"table":         {Spec: sourceTableSpec(), Config: operatortest.Config{"key": "id"}},
		"re-keyed":      {Spec: tableSpec, Table: byID, Config: operatortest.Config{"key": "k", "order": "v"}},
		"top":           {Spec: topSpec, Table: byID, Config: operatortest.Config{"rows": 3, "by": "k", "order": "v desc"}},
		"ties":          {Spec: topSpec, Table: byID, Config: operatortest.Config{"rows": 3, "ties": true, "by": "k", "order": "v % 3 desc"}},
		"numbered ties": {Spec: topSpec, Table: &operators.Table{}, Config: operatortest.Config{"rows": 3, "ties": true, "by": "k", "order": "v % 3 desc"}},
		"totals": {Spec: aggregateSpec, Table: byID, Config: operatortest.Config{"by": "k", "compute": operatortest.Map{
			{"low", "min(v)"}, {"best", "max_by(id, v)"}, {"kinds", "count_distinct(v)"}, {"middle", "median(v)"}}}},
		"left join": join("k", "left"),
		"full join": join("id", "full"),
		"existence": {Spec: joinSpec, Tables: []*operators.Table{byID, byK}, NoEventTime: true,
			Config: operatortest.Config{"on": operatortest.Config{"columns": "v"}, "where": "k < r_k", "keep": "unmatched", "prefix": "r_"}},
		"many to many": {Spec: joinSpec, Tables: []*operators.Table{byID, byK}, NoEventTime: true,
			Config: operatortest.Config{"on": operatortest.Config{"columns": "v"}, "where": "k < r_k", "prefix": "r_"}},
	}
}

// temporalCase joins a stream with the versions of a table by k.
func temporalCase(lateness string) operatortest.Case {
	return operatortest.Case{Spec: joinSpec, Tables: []*operators.Table{nil, {Key: []string{"k"}}}, Changes: true,
		Config: operatortest.Config{"on": operatortest.Config{"columns": "k"}, "keep": "left", "prefix": "r_", "lateness": lateness}}
}

// rigPair is an operator with all the memory it wants, and one whose budget changes at random.
type rigPair struct{ plain, spilled *tableRig }

func newRigPair(t *testing.T, c operatortest.Case) rigPair {
	return rigPair{newTableRig(t, c, rigUnlimited), newTableRig(t, c, 0)}
}

// epoch runs an epoch on both, and compares all that they have emitted.
func (p rigPair) epoch(rng *rand.Rand, run func(r *tableRig)) {
	p.plain.t.Helper()
	for _, r := range []*tableRig{p.plain, p.spilled} {
		run(r)
		r.commit()
	}
	checkRigRows(p.plain.t, "with a small budget", p.spilled.out, p.plain.out)
	p.spilled.budget.SetLimit([]int64{0, 8 << 10, rigUnlimited}[rng.IntN(3)])
}

func checkRigRows(t *testing.T, what string, got, want rigOutput) {
	t.Helper()
	for _, rows := range []rigOutput{got, want} {
		for row := range rows {
			if got[row] != want[row] {
				t.Fatalf("%s: %q is there %d times, want %d", what, row, got[row], want[row])
			}
		}
	}
}

// replaceRows returns changes that replace or delete n random rows of a table.
func replaceRows(rng *rand.Rand, table map[int64]rigRow, n int, random func() (key int64, row rigRow)) (changes []rigRow) {
	for range n {
		key, row := random()
		if old, ok := table[key]; ok {
			old.back, old.at = true, row.at
			changes = append(changes, old)
			if delete(table, key); rng.IntN(3) == 0 {
				continue
			}
		}
		table[key], changes = row, append(changes, row)
	}
	return changes
}

// TestTablesAtAnyBudget compares each epoch's results, and what ScanTable lists, with those of state that fits.
func TestTablesAtAnyBudget(t *testing.T) {
	for name, c := range verbsOverTables() {
		t.Run(name, func(t *testing.T) {
			rng, p := rand.New(rand.NewPCG(testseed.Get(t), 0)), newRigPair(t, c)
			tables := [2]map[int64]rigRow{{}, {}}
			for epoch := range int64(testseed.Size(15, 300)) {
				at := epoch * rigHour / 3
				first := replaceRows(rng, tables[0], rng.IntN(20), func() (int64, rigRow) {
					id := rng.Int64N(40)
					return id, rigRow{k: rng.Int64N(8), id: id, v: rng.Int64N(10), at: at}
				})
				second := replaceRows(rng, tables[1], rng.IntN(4), func() (int64, rigRow) {
					k := rng.Int64N(12)
					return k, rigRow{k: k, v: rng.Int64N(10)}
				})
				p.epoch(rng, func(r *tableRig) {
					if r.send(0, 0, first); c.Tables != nil {
						r.send(1, 0, second)
					}
					r.advance(at, at)
				})
				checkRigRows(t, "the scan of state that fits", p.plain.scan(), p.plain.out)
				checkRigRows(t, "the scan of spilled state", p.spilled.scan(), p.plain.out)
			}
		})
	}
}

// TestPercentilesOfASpilledTable lets a group shrink through all sizes at which its histogram gets
// finer, and compares it with an aggregate that never retracts.
func TestPercentilesOfASpilledTable(t *testing.T) {
	compute := operatortest.Map{{"a", "percentile(v, 0)"}, {"b", "median(v)"}, {"c", "p90(v)"}, {"d", "percentile(v, 100)"}}
	c := operatortest.Case{Spec: aggregateSpec, Table: &operators.Table{Key: []string{"id"}}, Config: operatortest.Config{"compute": compute}}
	rng, p := rand.New(rand.NewPCG(testseed.Get(t), 0)), newRigPair(t, c)
	rows := make([]rigRow, testseed.Size(700, 2500))
	for i := range rows {
		rows[i].v = 1_000_000 + rng.Int64N(50_000)
	}
	p.epoch(rng, func(r *tableRig) { r.send(0, 0, rows) })
	for len(rows) > 0 {
		n := min(len(rows), 1+rng.IntN(testseed.Size(200, 60)))
		for i := range n {
			rows[i].back = true
		}
		p.epoch(rng, func(r *tableRig) { r.send(0, 0, rows[:n]) })
		rows = rows[n:]
		left := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "v: int64"), Config: c.Config}
		for _, row := range rows {
			left.Rows = append(left.Rows, operatortest.Row{Values: []any{row.v}})
		}
		want := rigOutput{}
		for _, row := range operatortest.Run(t, left) {
			want[row+" "] = 1
		}
		if len(rows) == 0 {
			want["(null) (null) (null) (null) "] = 1
		}
		checkRigRows(t, fmt.Sprintf("with %d rows left", len(rows)), p.spilled.out, want)
	}
}

// TestVersionsAtAnyBudget joins a stream with a table that is ahead of it, and whose updates omit values.
func TestVersionsAtAnyBudget(t *testing.T) {
	rng, p := rand.New(rand.NewPCG(testseed.Get(t), 0)), newRigPair(t, temporalCase("20us"))
	var tableAt, streamAt, id int64
	for range testseed.Size(30, 600) {
		changes, stream := make([]rigRow, rng.IntN(12)), make([]rigRow, rng.IntN(8))
		for i := range changes {
			id, tableAt = id+1, tableAt+rng.Int64N(4)
			changes[i] = rigRow{k: rng.Int64N(6), id: id, v: id, at: tableAt, back: rng.IntN(6) == 0}
			changes[i].omitsV = !changes[i].back && len(changes)%2 == 0 && rng.IntN(2) == 0
		}
		for i := range stream {
			id++
			stream[i] = rigRow{k: rng.Int64N(7), id: id, at: streamAt - 20 + rng.Int64N(60)}
		}
		if rng.IntN(4) == 0 {
			streamAt += rng.Int64N(tableAt - streamAt + 1)
		}
		p.epoch(rng, func(r *tableRig) {
			r.send(1, 0, changes)
			r.send(0, 0, stream)
			r.advance(tableAt, streamAt)
		})
	}
}

// TestSnapshotsOfASpilledTable reads each snapshot over several epochs, with evictions in between.
func TestSnapshotsOfASpilledTable(t *testing.T) {
	rng, p := rand.New(rand.NewPCG(testseed.Get(t), 0)), newRigPair(t, verbsOverTables()["table"])
	want := rigOutput{}
	for reading := range int64(testseed.Size(6, 100)) {
		file := map[int64]rigRow{}
		for range rng.IntN(4) {
			rows := make([]rigRow, rng.IntN(15))
			for i := range rows {
				rows[i] = rigRow{id: rng.Int64N(20), v: rng.Int64N(2), back: rng.IntN(8) == 0}
				file[rows[i].id] = rows[i]
			}
			p.epoch(rng, func(r *tableRig) { r.send(0, reading+1, rows) })
		}
		if rng.IntN(4) > 0 { // otherwise it is abandoned
			p.epoch(rng, func(r *tableRig) { r.must(r.op.(operator.Completer).Complete(reading + 1)) })
			clear(want)
			for row := range maps.Values(file) {
				if !row.back {
					want[fmt.Sprintf("0 %d %d ", row.id, row.v)] = 1
				}
			}
		}
		checkRigRows(t, "the table", p.spilled.out, want)
	}
}

func TestSnapshotThatDoesNotFit(t *testing.T) {
	r := newTableRig(t, verbsOverTables()["table"], 0)
	_ = r.task.View("op").Charge(1 << 30) // as if earlier rows had taken it
	err := r.trySend(0, 1, []rigRow{{id: 1}})
	if !errors.Is(err, statestore.ErrMemory) || !strings.Contains(err.Error(), "a file that is read as a table must fit") {
		t.Errorf("got %v", err)
	}
}

// TestTombstonesExpireInSteps restarts the operator after every step.
func TestTombstonesExpireInSteps(t *testing.T) {
	r := newTableRig(t, verbsOverTables()["table"], 0)
	var deletes, older []rigRow
	for id := range int64(12) {
		deletes, older = append(deletes, rigRow{id: id, at: 10, back: true}), append(older, rigRow{id: id, at: 5})
	}
	r.send(0, 0, deletes)
	r.commit()
	r.send(0, 0, older)
	if r.commit(); len(r.out) > 0 {
		t.Fatalf("older rows have replaced their tombstones: %v", r.out)
	}
	r.finish(func() error {
		r.open()
		return r.op.Watermark(rigHour, r.out)
	})
	r.commit()
	r.send(0, 0, older)
	if r.commit(); r.steps < 2 || len(r.out) != len(older) {
		t.Errorf("after %d steps, %d of %d tombstones are gone", r.steps, len(r.out), len(older))
	}
}

// TestMaxByOfAnEarlierVersion: version 1 stored the result without the value that it was chosen by.
func TestMaxByOfAnEarlierVersion(t *testing.T) {
	r := newTableRig(t, operatortest.Case{Spec: aggregateSpec, Table: &operators.Table{Key: []string{"id"}},
		Config: operatortest.Config{"compute": operatortest.Map{{"best", "max_by(id, v)"}}}}, rigUnlimited)
	r.send(0, 0, []rigRow{{id: 1, v: 10}, {id: 2, v: 20}})
	for _, step := range []struct {
		row  rigRow
		want string
	}{{rigRow{id: 3, v: 15}, "2 "}, {rigRow{id: 4, v: 25}, "4 "}, {rigRow{id: 4, v: 25, back: true}, "2 "}} {
		r.commit()
		tables, err := r.task.View("op").Paged(0, statestore.Layout{Words: 2, Blobs: 1})
		r.must(err)
		groups := tables.At(0)
		s := groups.Slots(nil)[0]
		r.must(groups.Modify(s))
		r.must(groups.SetBlob(s, 0, groups.Blob(s, 0)[:columnar.KeyLen(groups.Blob(s, 0), []columnar.Kind{columnar.Int64})]))
		r.commit()
		r.send(0, 0, []rigRow{step.row})
		r.commit()
		checkRigRows(t, fmt.Sprint("after ", step.row), r.out, rigOutput{step.want: 1})
	}
}

// TestMemoryOfTablesStaysLevel fills each verb with many times its budget. One group holds half of the rows,
// and the table of the temporal join is ahead of its stream by all of them.
func TestMemoryOfTablesStaysLevel(t *testing.T) {
	const budget, batch = 32 << 10, 100
	rows := int64(testseed.Size(2000, 8000))
	fill := func(r *tableRig, input int) {
		for first := int64(0); first < rows; first += batch {
			var changes []rigRow
			for id := first; id < first+batch; id++ {
				changes = append(changes, rigRow{k: id % 2 * id, id: id, v: id, at: id})
			}
			r.send(input, 0, changes)
			r.commit()
		}
	}
	check := func(t *testing.T, r *tableRig) {
		if evicted := r.task.Stats().Evicted; r.peak > 8*budget || evicted < rows/2 {
			t.Errorf("%d bytes at the peak, with a budget of %d; %d rows were evicted", r.peak, budget, evicted)
		}
	}
	for name, c := range verbsOverTables() {
		t.Run(name, func(t *testing.T) {
			r := newTableRig(t, c, budget)
			if fill(r, 0); c.Tables != nil {
				r.send(1, 0, []rigRow{{k: 0, v: 7}})
				r.commit()
			}
			before := r.used()
			if checkRigRows(t, "the scan", r.scan(), r.out); r.used() > before {
				t.Errorf("the scan has taken %d bytes", r.used()-before)
			}
			check(t, r)
		})
	}
	t.Run("temporal join", func(t *testing.T) {
		r := newTableRig(t, temporalCase("0s"), budget)
		fill(r, 1)
		r.advance(rows, 0)
		r.send(0, 0, []rigRow{{k: 0, at: 5}, {k: 0, at: rows - 1}})
		r.commit()
		check(t, r)
		r.advance(rows+1, rows)
		r.send(0, 0, []rigRow{{k: 7, at: rows}})
		checkRigRows(t, "the join", r.out, rigOutput{"0 0 0 4 4 ": 1, fmt.Sprintf("0 0 0 %d %[1]d ", rows-2): 1, "7 0 0 7 7 ": 1})
	})
}
