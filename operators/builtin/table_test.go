package builtin

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/operatortest"
)

func TestTable(t *testing.T) {
	schema := operatortest.Schema(t, "at: int64, device: string, note: string|null")
	rows := []operatortest.Row{
		{Values: []any{1, "a", "first"}, At: 50},
		{Values: []any{9, "b", "gone"}, At: 60},
		{Values: []any{8, "a", nil}, At: 10}, // an old row, although it is read later
		{Values: []any{3, "c", "x"}, At: 5, Split: 1},
		{Values: []any{2, "c", "gone"}, At: 60, Split: 1},
		{Values: []any{2, "a", "other"}, At: 60, Split: 1}, // of equal times the higher partition
		{Values: []any{7, "d", "gone"}, At: 61, Split: 1},
		{Values: []any{6, "d", "too old"}, At: 60},
	}
	for name, c := range map[string]struct {
		config operatortest.Config
		want   []string
	}{
		"rows":    {operatortest.Config{"key": []string{"device"}}, []string{"9 b gone", "2 c gone", "2 a other", "7 d gone"}},
		"deletes": {operatortest.Config{"key": []string{"device"}, "delete": `note == "gone"`}, []string{"2 a other"}},
		"order":   {operatortest.Config{"key": []string{"device"}, "order": "at"}, []string{"9 b gone", "3 c x", "8 a null", "7 d gone"}},
		"both":    {operatortest.Config{"key": []string{"device"}, "order": "at", "delete": `note == "gone"`}, []string{"3 c x", "8 a null"}},
		"two columns": {operatortest.Config{"key": []string{"note", "device"}, "delete": "at == 3"},
			[]string{"1 a first", "9 b gone", "8 a null", "2 c gone", "2 a other", "7 d gone", "6 d too old"}},
	} {
		t.Run(name, func(t *testing.T) {
			operatortest.Test(t, operatortest.Case{Spec: tableSpec, Config: c.config, Schema: schema, Rows: rows, Want: c.want})
		})
	}
}

// TestTableOfLists keeps rows with lists, of values and of objects.
func TestTableOfLists(t *testing.T) {
	schema := operatortest.Schema(t, "k: int64, tags: [string], items: [{sku: string, qty: int64|null}]")
	rows := []operatortest.Row{
		{Values: []any{1, []any{"a", nil}, []any{[]any{"x", 1}}}, At: 1},
		{Values: []any{2, nil, []any{}}, At: 2},
		{Values: []any{1, []any{"b"}, []any{[]any{"x", 1}, []any{"y", nil}}}, At: 3},
	}
	operatortest.Test(t, operatortest.Case{Spec: tableSpec, Schema: schema, Rows: rows, Config: operatortest.Config{"key": []string{"k"}}})
}

// TestTableOfTable gives the rows of a table another key, which several of them can have. It
// compares with a loop over the rows that are left.
func TestTableOfTable(t *testing.T) {
	schema := operatortest.Schema(t, "name: string|null, v: int64|null, note: string")
	seed := testseed.Get(t)
	for i := range uint64(testseed.Size(3, 20)) {
		rng := rand.New(rand.NewPCG(seed, i))
		held, rows := map[int][]any{}, []operatortest.Row{}
		for range 20 + rng.IntN(200) {
			id := rng.IntN(20)
			if old, ok := held[id]; ok {
				rows = append(rows, operatortest.Row{Values: old, Split: int32(id % 3), Back: true})
				delete(held, id)
			}
			if rng.IntN(4) == 0 {
				continue
			}
			name, v := any(fmt.Sprint("n", rng.IntN(6))), any(rng.IntN(12)-3)
			if rng.IntN(8) == 0 {
				name = nil
			}
			if rng.IntN(8) == 0 {
				v = nil
			}
			held[id] = []any{name, v, strings.ReplaceAll(fmt.Sprint("of ", name, v), "<nil>", "null")} // rows with equal name and v are equal
			rows = append(rows, operatortest.Row{Values: held[id], Split: int32(id % 3)})
		}
		greatest := map[any][]any{}
		for _, row := range held {
			if old, ok := greatest[row[0]]; !ok || old[1] == nil || row[1] != nil && row[1].(int) > old[1].(int) {
				greatest[row[0]] = row
			}
		}
		want := []string{}
		for _, row := range greatest {
			if row[1] == nil || row[1].(int)%5 != 0 {
				want = append(want, strings.ReplaceAll(fmt.Sprintln(row...), "<nil> ", "null "))
			}
		}
		for i := range want {
			want[i] = strings.TrimSuffix(want[i], "\n")
		}
		slices.Sort(want)
		operatortest.Test(t, operatortest.Case{Spec: tableSpec, Schema: schema, Table: &operators.Table{Key: []string{"id"}}, Rows: rows, NoEventTime: true, Want: want,
			Config: operatortest.Config{"key": []string{"name"}, "order": "v", "delete": "v % 5 == 0"}})
		if t.Failed() {
			t.Fatalf("seed %d, run %d", seed, i)
		}
	}
}

// sourceTableSpec plans the table of a source.
func sourceTableSpec() *operators.Spec {
	s := *tableSpec
	s.Plan = func(in operators.PlanInput) (*operators.Plan, error) {
		in.ReadOrder = true
		return tableSpec.Plan(in)
	}
	return &s
}

// TestTableAgainstModel compares a table of random changes with a loop over them.
func TestTableAgainstModel(t *testing.T) {
	t.Run("by event time", func(t *testing.T) { compareTableWithModel(t, tableSpec) })
	t.Run("in read order", func(t *testing.T) { compareTableWithModel(t, sourceTableSpec()) })
}

func compareTableWithModel(t *testing.T, spec *operators.Spec) {
	schema := operatortest.Schema(t, "k: int64|null, v: int64, gone: bool")
	seed := testseed.Get(t)
	for i := range uint64(testseed.Size(3, 20)) {
		rng := rand.New(rand.NewPCG(seed, i))
		type held struct {
			time  int64
			split int
			text  string
		}
		latest, top := map[any]held{}, map[int32]int64{}
		var rows []operatortest.Row
		for range 20 + rng.IntN(150) {
			r := operatortest.Row{Values: []any{rng.IntN(8), rng.IntN(4), rng.IntN(4) == 0}, At: rng.Int64N(20) * 1_800_000_000, Split: int32(rng.IntN(3))}
			if r.Values[0] == 7 {
				r.Values[0] = nil
			}
			rows = append(rows, r)
			time := r.At
			if spec != tableSpec {
				time = max(time, top[r.Split])
			}
			top[r.Split] = time
			k := r.Values[0]
			if old, ok := latest[k]; ok && (time < old.time || time == old.time && int(r.Split) < old.split) {
				continue
			}
			h := held{time: time, split: int(r.Split)}
			if r.Values[2] == false {
				h.text = fmt.Sprint(k, " ", r.Values[1], " false")
				if k == nil {
					h.text = fmt.Sprint("null ", r.Values[1], " false")
				}
			}
			latest[k] = h
		}
		want := []string{}
		for _, h := range latest {
			if h.text != "" {
				want = append(want, h.text)
			}
		}
		slices.Sort(want)
		operatortest.Test(t, operatortest.Case{Spec: spec, Schema: schema, Rows: rows, Want: want,
			Config: operatortest.Config{"key": []string{"k"}, "delete": "gone"}})
		if t.Failed() {
			t.Fatalf("seed %d, run %d", seed, i)
		}
	}
}

// A phone uploaded an old position, which replaced the newest one or brought a deleted phone back.
func TestAnOldRowChangesNothing(t *testing.T) {
	for expire, want := range map[string]rigOutput{"never": {"1 1 1 ": 1, "3 6 1 ": 1}, "2h": {"3 6 1 ": 1}} {
		r := newTableRig(t, operatortest.Case{Spec: tableSpec, Config: operatortest.Config{"key": "k", "delete": "v == 0", "expire": expire}}, rigUnlimited)
		r.send(0, 0, []rigRow{{k: 1, id: 1, v: 1, at: 20}, {k: 2, id: 2, v: 0, at: 20}, {k: 1, id: 3, v: 1, at: 10}})
		r.advance(0, 3*rigHour)
		r.commit()
		r.send(0, 0, []rigRow{{k: 1, id: 4, v: 1, at: 15}, {k: 2, id: 5, v: 1, at: 15}, {k: 3, id: 6, v: 1, at: 2 * rigHour}})
		r.commit()
		if !maps.Equal(r.out, want) {
			t.Errorf("with expire: %s the table is %v, want %v", expire, r.out, want)
		}
	}
}
