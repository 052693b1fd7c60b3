package builtin

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/statestore"
)

// distinctCounts returns an aggregate by k with a count_distinct for each argument and condition. Unless
// shared is set it spells each argument differently, so that each call has only a set of its own.
func distinctCounts(config operatortest.Config, shared bool, calls ...[2]string) operatortest.Case {
	var compute operatortest.Map
	for i, call := range calls {
		arg := call[0]
		if !shared {
			arg = strings.Repeat("(", i) + arg + strings.Repeat(")", i)
		}
		compute = append(compute, [2]string{fmt.Sprint("c", i), fmt.Sprintf("count_distinct(%s) %s", arg, call[1])})
	}
	c := operatortest.Case{Spec: aggregateSpec, Config: operatortest.Config{"by": "k", "compute": compute}}
	maps.Copy(c.Config, config)
	return c
}

var (
	// Of rigCalls only those of v share a set, since those of v % 7 all have conditions.
	rigCalls = [][2]string{{"v", "where id % 2 == 0"}, {"v % 7", "where id % 3 == 0"}, {"v", ""}, {"id % 5", ""}, {"v % 7", "where id % 4 == 0"}, {"v", "where id % 9 == 0"}}
	// sharingWindows are those in which calls share their sets.
	sharingWindows = map[string]operatortest.Config{"totals": {}, "tumbling": {"window": operatortest.Config{"tumbling": "1s"}}}
)

// TestSharedSetsEqualSeparateOnes covers every kind of aggregate, whether it shares sets or not.
func TestSharedSetsEqualSeparateOnes(t *testing.T) {
	type config = operatortest.Config
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	schema := operatortest.Schema(t, "k: int64, id: int64, v: int64|null, s: string|null")
	calls := append([][2]string{{"s", "where v > 3"}, {"s", "where id % 2 == 1"}, {"s", "where id < 0"}, {"s", ""}, {"v", ""}}, rigCalls...)
	var rows []operatortest.Row
	for id := int64(0); id < 200; id += int64(testseed.Size(3, 1)) {
		values := []any{rng.Int64N(3), id, rng.Int64N(12), []any{"", "a", "a\x00", "longer than sixteen bytes", nil}[rng.IntN(5)]}
		if rng.IntN(8) == 0 {
			values[2] = nil
		}
		rows = append(rows, operatortest.Row{Values: values, At: id*20_000 + id/70*3_000_000, Split: int32(id % 2)})
	}
	compare := func(with config, table *operators.Table) {
		separate, shared := distinctCounts(with, false, calls...), distinctCounts(with, true, calls...)
		for _, c := range []*operatortest.Case{&separate, &shared} {
			c.Schema, c.Rows, c.Table, c.NoEventTime = schema, rows, table, table != nil
		}
		shared.Want = operatortest.Run(t, separate)
		t.Run(fmt.Sprint(with, table), func(t *testing.T) { operatortest.Test(t, shared) })
	}
	for _, with := range []config{
		{},
		{"window": config{"tumbling": "1s"}},
		{"window": config{"tumbling": "1s"}, "emit": "on_change"},
		{"window": config{"tumbling": "1s"}, "fill": config{"with": "previous", "for": "2s"}},
		{"window": config{"hopping": config{"size": "2s", "slide": "1s"}}},
		{"window": config{"cumulative": config{"size": "2s", "step": "1s"}}},
		{"window": config{"session": "500ms"}},
		{"window": config{"last": "1s"}},
		{"window": config{"last": "unlimited"}},
	} {
		compare(with, nil)
	}
	for _, row := range rows[:len(rows)*3/5] {
		row.Back = true
		rows = append(rows, row)
	}
	compare(config{}, &operators.Table{Key: []string{"id"}})
}

// TestSharedSetsContinueSeparateOnes changes to shared sets in the middle of the input, in memory and on disk. Half
// of the keys begin only then. Once all rows have come again, no separate set has an element left.
func TestSharedSetsContinueSeparateOnes(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for name, with := range sharingWindows {
		for _, budget := range []int64{rigUnlimited, 256 << 10} {
			batches := make([][]rigRow, 20)
			for i := range batches {
				for range 300 {
					batches[i] = append(batches[i], rigRow{k: rng.Int64N(int64(4 + i/10*4)), id: rng.Int64N(100), v: rng.Int64N(600)})
				}
			}
			shared := newTableRig(t, distinctCounts(with, true, rigCalls...), rigUnlimited)
			separate := newTableRig(t, distinctCounts(with, false, rigCalls...), rigUnlimited)
			mixed := newTableRig(t, distinctCounts(with, false, rigCalls...), budget)
			for i, rows := range append(batches, batches[:10]...) {
				if i == 10 {
					mixed.plan = shared.plan
				}
				if i == 10 || rng.IntN(3) == 0 { // an aborted epoch
					mixed.send(0, 0, rows)
					mixed.open()
				}
				for _, r := range []*tableRig{shared, separate, mixed} {
					r.send(0, 0, rows)
					r.commit()
				}
			}
			if got, want := mixed.entries(), shared.entries(); got != want || want >= separate.entries() {
				t.Errorf("%s, budget %d: %d entries of state, want %d; separate sets have %d", name, budget, got, want, separate.entries())
			}
			for _, r := range []*tableRig{shared, separate, mixed} {
				r.advance(0, columnar.MaxTime)
			}
			if len(separate.out) != 8 || !maps.Equal(mixed.out, separate.out) || !maps.Equal(shared.out, separate.out) {
				t.Errorf("%s, budget %d:\ncontinued %v\nshared %v\nseparate %v", name, budget, mixed.out, shared.out, separate.out)
			}
		}
	}
}

// TestSharedSetsContinueARelease restores the changelog that a2684968 wrote for the rows with ids below 24.
func TestSharedSetsContinueARelease(t *testing.T) {
	var rows []rigRow
	for id := range int64(60) {
		rows = append(rows, rigRow{k: id % 5 % 2, id: id, v: id * id % 11})
	}
	for name, with := range sharingWindows {
		c := distinctCounts(with, true, rigCalls...)
		old, fresh := newTableRig(t, c, rigUnlimited), newTableRig(t, c, rigUnlimited)
		records, err := os.ReadFile("testdata/separate-sets-" + name + ".txt")
		old.must(err)
		old.commit()
		for line := range strings.Lines(string(records)) {
			var partition int32
			var key, value []byte
			_, err := fmt.Sscanf(line, "%d %x %x", &partition, &key, &value)
			old.must(err)
			if _, own, _ := statestore.Owner(key); !own { // the engine's migration replaces the layout, and keeps its version
				stored, err := statestore.ReadLayout(value)
				old.must(err)
				value = statestore.StateLayout{Version: stored.Version, Text: old.plan.StateLayout.Encode()}.Value()
			}
			old.must(old.task.Restore(partition, key, value))
		}
		old.open()
		view, plan := old.task.View("op"), old.plan
		old.must(operator.CheckLayout(plan, view))
		if view.CheckLayoutSince(1, 6, plan.StateLayout.Encode()) == nil {
			t.Errorf("%s: a program without shared sets accepts the state", name)
		}
		fresh.send(0, 0, rows[:24])
		fresh.commit()
		clear(fresh.out)
		for _, r := range []*tableRig{old, fresh} {
			r.send(0, 0, rows[24:])
			r.advance(0, columnar.MaxTime)
			r.commit()
		}
		if len(fresh.out) == 0 || !maps.Equal(old.out, fresh.out) {
			t.Errorf("%s: results %v, want %v", name, old.out, fresh.out)
		}
	}
}

// TestSharedSetsLeaveRoomForExpiry: shared sets need further state spaces, which must not lower the limit on calls.
func TestSharedSetsLeaveRoomForExpiry(t *testing.T) {
	calls := [][2]string{{"v % 2", ""}, {"v % 3", ""}}
	for i := 2; i < 23; i++ {
		if calls = append(calls, [2]string{fmt.Sprint("v % ", 2+i%2), fmt.Sprint("where id >= ", i)}); i < 20 {
			continue
		}
		with := operatortest.Config{"expire": "1h"}
		shared, separate := newTableRig(t, distinctCounts(with, true, calls...), rigUnlimited), newTableRig(t, distinctCounts(with, false, calls...), rigUnlimited)
		for _, r := range []*tableRig{shared, separate} {
			for id := range int64(23) {
				r.send(0, 0, []rigRow{{id: id, v: id}})
			}
			r.advance(0, 1)
			r.commit()
		}
		if len(shared.out) != 1 || !maps.Equal(shared.out, separate.out) {
			t.Errorf("%d calls: %v, want %v", len(calls), shared.out, separate.out)
		}
	}
}
