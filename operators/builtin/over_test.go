package builtin

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

var overSpec = registered("over")

// overRow is a row of overSchema.
type overRow struct{ shop, o, v, id any }

const overSchema = "shop: string, o: int64|null, v: int64|null, id: int64"

var overCalls = []string{"row_number()", "rank()", "dense_rank()", "percent_rank()", "cume_dist()", "ntile(4)",
	"previous(v)", "next(v, 2, -id)", "previous(v) where v > 2", "first_value(v)", "last_value(v)", "nth_value(v, 2)",
	"count()", "count_distinct(v)", "count() where v > 2", "sum(v)", "min(v)", "last(v)", "exact_percentile(v, 25)", "p75(v)"}

// overModel computes overCalls by their definitions.
type overModel struct {
	desc, nullsFirst bool
	unit             string
	from, to         int // far for unbounded
}

const far = 1 << 20

// place returns a number that sorts like the row, and differs from others as its value does.
func (m overModel) place(r overRow) int {
	switch {
	case r.o == nil && m.nullsFirst:
		return -1000
	case r.o == nil:
		return 1000
	case m.desc:
		return -r.o.(int)
	}
	return r.o.(int)
}

func (m overModel) config() operatortest.Config {
	bound := func(n int) string {
		return cmp.Or(map[int]string{far: "unbounded", -far: "unbounded"}[n], fmt.Sprint(n))
	}
	var compute operatortest.Map
	for i, call := range overCalls {
		compute = append(compute, [2]string{fmt.Sprint("c", i), call})
	}
	return operatortest.Config{"by": "shop", "compute": compute, "frame": operatortest.Config{"unit": m.unit, "from": bound(m.from), "to": bound(m.to)},
		"order": "o" + map[bool]string{true: " desc"}[m.desc] + map[bool]string{true: " nulls first"}[m.nullsFirst]}
}

func (m overModel) partition(rows []overRow) (want []string) {
	value := func(r overRow) int { return cmp.Or[any](r.v, -1).(int) }
	slices.SortFunc(rows, func(a, b overRow) int { return cmp.Or(m.place(a)-m.place(b), value(a)-value(b), a.id.(int)-b.id.(int)) })
	var places, tiles []int
	var values, large []any
	for i, r := range rows {
		places, tiles = append(places, m.place(r)), append(tiles, i%4+1)
		values = append(values, r.v)
	}
	slices.Sort(tiles)
	levels := slices.Compact(slices.Clone(places))
	at := func(list []any, i int, otherwise any) any {
		if i < 0 || i >= len(list) {
			return otherwise
		}
		return list[i]
	}
	for i, r := range rows {
		var frame []any
		for j, other := range rows {
			distance := map[string]int{"rows": j - i, "range": places[j] - places[i], "groups": slices.Index(levels, places[j]) - slices.Index(levels, places[i])}[m.unit]
			if m.from <= distance && distance <= m.to || m.unit == "range" && r.o == nil && other.o == nil {
				frame = append(frame, other.v)
			}
		}
		before := slices.Index(places, places[i])
		upTo, _ := slices.BinarySearch(places, places[i]+1)
		results := []any{r.shop, r.o, r.v, r.id, i + 1, before + 1, slices.Index(levels, places[i]) + 1,
			float64(before) / float64(max(1, len(rows)-1)), float64(upTo) / float64(len(rows)), tiles[i],
			at(values, i-1, nil), at(values, i+2, -r.id.(int)), at(large, len(large)-1, nil), at(frame, 0, nil), at(frame, len(frame)-1, nil), at(frame, 1, nil)}
		want = append(want, showAll(append(results, aggregatesOfFrame(frame)...)...))
		if value(r) > 2 {
			large = append(large, r.v)
		}
	}
	return want
}

func aggregatesOfFrame(frame []any) []any {
	var values []int
	sum := 0
	for _, v := range frame {
		if v != nil {
			values, sum = append(values, v.(int)), sum+v.(int)
		}
	}
	if values == nil {
		return []any{len(frame), 0, 0, nil, nil, nil, nil, nil}
	}
	sorted := slices.Sorted(slices.Values(values))
	small, _ := slices.BinarySearch(sorted, 3)
	return []any{len(frame), len(slices.Compact(sorted)), len(values) - small, sum, sorted[0], values[len(values)-1], interpolated(values, 25), interpolated(values, 75)}
}

func showAll(values ...any) string {
	return strings.ReplaceAll(strings.TrimSpace(fmt.Sprintln(values...)), "<nil>", "null")
}

// TestOver compares a table, a table without a key and a stream with the model, for all kinds of frame.
func TestOver(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for i := range testseed.Size(18, 54) {
		m := overModel{rng.IntN(2) == 0, rng.IntN(2) == 0, []string{"rows", "range", "groups"}[i/3%3],
			[]int{-far, -far, -5, -2, 0, 1}[rng.IntN(6)], []int{far, 3, 1, 0, 0, -1}[rng.IntN(6)]}
		input, keyed := []*operators.Table{{Key: []string{"shop", "id"}}, {}, nil}[i%3], i%3 == 0
		c := operatortest.Case{Spec: overSpec, Config: m.config(), Schema: operatortest.Schema(t, overSchema), Table: input, NoEventTime: true}
		held := map[int]overRow{}
		send := func(r overRow, back bool) {
			c.Rows = append(c.Rows, operatortest.Row{Values: []any{r.shop, r.o, r.v, r.id}, Split: int32(r.id.(int) % 3), Back: back})
		}
		for id := range 5 + rng.IntN(100) {
			if input != nil {
				id = rng.IntN(40)
			}
			if old, ok := held[id]; ok {
				send(old, true)
				delete(held, id)
			}
			r := overRow{[]any{"x", "x", "y"}[rng.IntN(3)], []any{nil, 1, 2, 3, 5, 9}[rng.IntN(6)], []any{nil, 1, 3, 8}[rng.IntN(4)], id}
			if !keyed {
				r.id = id % 2 // so that rows repeat
			}
			if rng.IntN(5) > 0 {
				held[id] = r
				send(r, false)
			}
		}
		got, want := rigOutput{}, rigOutput{}
		for _, shop := range []string{"x", "y"} {
			for _, text := range m.partition(slices.DeleteFunc(slices.Collect(maps.Values(held)), func(r overRow) bool { return r.shop != shop })) {
				want[text]++
			}
		}
		for _, text := range operatortest.Run(t, c) {
			got[strings.Join(strings.Fields(text)[:4+len(overCalls)], " ")]++
		}
		checkRigRows(t, fmt.Sprintf("%+v", m), got, want)
		operatortest.Test(t, c)
	}
}

// Rows move between partitions, and their changes arrive in any order, also between steps. No commit shows a key twice.
func TestOverInSteps(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	c := operatortest.Case{Spec: overSpec, Table: &operators.Table{Key: []string{"id"}}, Config: operatortest.Config{
		"by": "k", "order": "v", "frame": operatortest.Config{"from": "-300"}, "compute": operatortest.Map{{"s", "sum(v)"}, {"d", "count_distinct(v)"}}}}
	r, silent := newTableRig(t, c, 0), newTableRig(t, c, 0)
	silent.op.(interface{ Silence() }).Silence()
	held, steps := map[int64]rigRow{}, 0
	for range 12 {
		var epoch []rigRow
		for range 200 {
			row := rigRow{k: rng.Int64N(2), id: rng.Int64N(900), v: rng.Int64N(500)}
			if old, ok := held[row.id]; ok {
				old.back = true
				epoch = append(epoch, old)
			}
			held[row.id], epoch = row, append(epoch, row)
		}
		rng.Shuffle(len(epoch), func(a, b int) { epoch[a], epoch[b] = epoch[b], epoch[a] })
		silent.send(0, 0, epoch)
		silent.commit()
		r.send(0, 0, epoch)
		if err := r.op.(operators.EpochFlusher).FlushEpoch(r.out); errors.Is(err, operators.ErrUnfinished) {
			steps++
		} else {
			r.must(err)
		}
		r.task.Commit()
		r.must(r.task.Evict())
		r.open()
		if len(r.out) != len(held) {
			t.Fatalf("%d keys have %d rows", len(held), len(r.out))
		}
	}
	r.commit()
	if steps == 0 || len(silent.out) > 0 {
		t.Errorf("%d steps, and %d rows of a silent operator", steps, len(silent.out))
	}
	checkRigRows(t, "a scan", r.scan(), r.out)
	checkRigRows(t, "a silent operator", silent.scan(), r.out)
	if n := r.entries(); n != len(held) {
		t.Errorf("%d rows have %d entries", len(held), n)
	}
}

func TestOverRanges(t *testing.T) {
	const day = columnar.MillisPerDay
	for _, c := range []struct {
		typ, order, from, to string
		values               []any
		counts               string
	}{
		{"int64", "o", "-1.5", "0.9", []any{1, 2, 3}, "122"},
		{"int64", "o", "-5", "5", []any{math.MinInt64, math.MinInt64 + 1, math.MaxInt64}, "221"},
		{"int64", "o", "1", "5", []any{math.MaxInt64 - 1, math.MaxInt64}, "10"},
		{"decimal(2)", "o desc", "-0.1", "0", []any{100, 110, 121}, "211"},
		{"float64", "o", "-0.5", "0.5", []any{1.0, 1.5, 2.25, math.Inf(1), math.NaN(), math.NaN()}, "221122"},
		{"timestamp", "o", "-10s", "-1us", []any{0, 10_000_000, 10_000_001}, "011"},
		{"date", "o", "-1mo", "0", []any{57 * day, 58 * day, 89 * day}, "122"}, // 27 and 28 February, 31 March
		{"date", "o desc", "0", "1w", []any{0, 7 * day, 8 * day}, "122"},
	} {
		of := operatortest.Case{Spec: overSpec, Schema: operatortest.Schema(t, "id: int64, o: "+c.typ), Table: &operators.Table{Key: []string{"id"}}, NoEventTime: true,
			Config: operatortest.Config{"order": c.order, "frame": operatortest.Config{"unit": "range", "from": c.from, "to": c.to}, "compute": operatortest.Map{{"n", "count()"}}}}
		for id, v := range c.values {
			of.Rows = append(of.Rows, operatortest.Row{Values: []any{id, v}})
		}
		var got []byte
		for _, text := range slices.Sorted(slices.Values(operatortest.Run(t, of))) {
			got = append(got, text[len(text)-1])
		}
		if string(got) != c.counts {
			t.Errorf("%v: got %s", c, got)
		}
	}
}

// A row whose result fails leaves the table, is reported once, and returns when the result does.
func TestOverFailedResults(t *testing.T) {
	r := newTableRig(t, operatortest.Case{Spec: overSpec, Table: &operators.Table{Key: []string{"id"}},
		Config: operatortest.Config{"order": "id", "compute": operatortest.Map{{"s", "sum(v)"}}}}, rigUnlimited)
	for _, row := range []rigRow{{id: 2, v: 1}, {id: 1, v: math.MaxInt64}, {id: 3, v: -5}, {id: 1, v: math.MaxInt64, back: true}} {
		r.send(0, 0, []rigRow{row})
		r.commit()
	}
	checkRigRows(t, "the result", r.out, rigOutput{"0 2 1 1 ": 1, "0 3 -5 -4 ": 1,
		"error: 0 2 1 (null) s: the sum overflows int64; try(...) around the expression gives null instead": 1})
}

func TestOverFaults(t *testing.T) {
	type config = operatortest.Config
	for _, c := range []struct {
		call, order string
		frame       config
		want        string
	}{
		{"rank(v)", "o", nil, "write rank()"},
		{"rank() where v > 1", "o", nil, "rank takes no condition"},
		{"ntile(0)", "o", nil, "ntile needs a number from 1 on"},
		{"next(v, shop)", "o", nil, "[type-mismatch]"},
		{"next(v, 1, shop)", "o", nil, "must have the type of its first argument"},
		{"next(v, 1, nothing)", "o", nil, "[unknown-column]"},
		{"sum(rank())", "o", nil, "rank cannot stand inside sum"},
		{"count()", "o", config{"from": "3"}, "always empty"},
		{"count()", "o", config{"from": "-1d"}, "is no number of rows"},
		{"count()", "o", config{"unit": "range", "from": "-1d"}, "is no distance between values of int64"},
		{"count()", "o", config{"unit": "range", "from": "-1e30"}, "too large"},
		{"count()", "shop", config{"unit": "range", "from": "-1"}, "not by string"},
	} {
		of := operatortest.Case{Spec: overSpec, Schema: operatortest.Schema(t, overSchema), Config: config{"order": c.order, "compute": operatortest.Map{{"x", c.call}}}}
		if c.frame != nil {
			of.Config["frame"] = c.frame
		}
		if _, err := of.TryPlan(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: %v", c, err)
		}
	}
}

func TestOwnOperatorReplacesOver(t *testing.T) {
	r, own := &operators.Registry{}, &operators.Spec{Name: "over", Plan: filterSpec.Plan}
	err := errors.Join(r.Add(overSpec), r.Add(own))
	if found, _ := r.Lookup("over"); err != nil || found != own {
		t.Errorf("the built-in operator has stayed: %v", err)
	}
}
