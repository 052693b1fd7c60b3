package aggregate

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/operators/spec"
	"github.com/millrace/millrace/statestore"
)

// everyCall plans each function over each column of a schema that it takes.
func everyCall(t *testing.T, schema *columnar.Schema, by []columnar.Column) *computation {
	t.Helper()
	v := spec.Value{Type: spec.ExprMap}
	for _, f := range aggfunc.Builtins {
		calls := []string{f.Name + "()"}
		for _, c := range schema.Columns {
			calls = append(calls, fmt.Sprintf("%s(%s)", f.Name, c.Name), f.Name+"("+c.Name+", "+constantOf(f)+")", fmt.Sprintf("%s(%s) where ok", f.Name, c.Name))
			for _, by := range schema.Columns {
				calls = append(calls, fmt.Sprintf("%s(%s, %s)", f.Name, c.Name, by.Name))
			}
		}
		planned := 0
		for _, call := range calls {
			e := spec.Entry{Key: call, Value: spec.Value{Type: spec.Expr, Text: call, Locate: func(int) spec.Pos { return spec.Pos{} }}}
			if parsed, _ := expr.ParseCall(call); (&computation{maxElements: 1}).add(e, parsed, schema) == nil {
				v.Map = append(v.Map, e)
				planned++
			}
		}
		if planned == 0 {
			t.Errorf("%s takes none of %v", f.Name, calls)
		}
	}
	r := &verb.Reader{Config: spec.Config{Values: map[string]spec.Value{"compute": v}}, Schema: schema}
	c := planCompute(r, by, window.Assigner{}, nil, noExcerpts)
	if err := r.Err(); err != nil {
		t.Fatal(err)
	}
	return c
}

// TestMergeIsAdding divides random rows among several windows and merges these into one
// in a random order. Every function must then give what it gives if all rows come into
// one window.
func TestMergeIsAdding(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	schema := operatortest.Schema(t, eventSchema)
	by := schema.Columns[:2]
	c := everyCall(t, schema, by)
	store, err := statestore.Open(statestore.Options{FS: vfstest.NewMem(), Dir: "/s", Identity: statestore.Identity{Partitions: 4}})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	task, err := store.Task([]int32{0, 1, 2, 3})
	if err != nil {
		t.Fatal(err)
	}
	m := merger{t: t, schema: schema, c: c, accs: c.accumulators()}
	if err := m.state.open(task.View("merge").Paged, rowSpace, c); err != nil {
		t.Fatal(err)
	}
	for range testseed.Size(15, 200) {
		events := randomEvents(rng, 1+rng.IntN(80))
		windows := 1 + rng.IntN(6)
		const whole = -1
		for i := range events {
			events[i].at /= 500_000 // so that ties count
		}
		var parts [6][]event
		for _, e := range events {
			at := rng.IntN(windows)
			parts[at] = append(parts[at], e)
		}
		m.add(whole, events)
		for end := range windows {
			m.add(int64(end), parts[end])
		}
		for windows > 1 {
			into, last := rng.IntN(windows-1), windows-1
			if rng.IntN(2) == 0 {
				task.Commit()
			}
			m.merge(int64(into), int64(last))
			windows--
		}
		if want, got := m.results(whole), m.results(0); got != want {
			t.Fatalf("merged:\n%s\nadded:\n%s", got, want)
		}
		m.state.drop(whole)
		m.state.drop(0)
		task.Commit()
	}
}

// merger drives accumulators without an operator around them.
type merger struct {
	t      *testing.T
	schema *columnar.Schema
	c      *computation
	accs   []aggfunc.Accumulator
	state  windowTables
}

func (m *merger) fail(err error) {
	if err != nil {
		m.t.Helper()
		m.t.Fatal(err)
	}
}

// batch returns events with their keys.
func (m *merger) batch(events []event) *columnar.Batch {
	b := &columnar.Batch{Schema: m.schema, Rows: len(events), Keys: &columnar.Keys{}, Pos: &columnar.Positions{}}
	for _, e := range events {
		b.EventTime, b.Pos.Offset = append(b.EventTime, e.at), append(b.Pos.Offset, e.at%3)
	}
	for i, col := range m.schema.Columns {
		buf := columnar.NewBuffer(col.Type, len(events))
		for _, e := range events {
			operatortest.Append(m.t, buf, e.row().Values[i])
		}
		b.Cols = append(b.Cols, buf.Array())
	}
	new(columnar.KeyEncoder).Encode(b, []int{0, 1}, 4, b.Keys)
	return b
}

func (m *merger) add(end int64, events []event) {
	if len(events) == 0 {
		return
	}
	b := m.batch(events)
	p := aggfunc.Input{Batch: b, Keys: b.Keys, Slots: make([]statestore.Slot, len(events))}
	for i := range events {
		p.Rows = append(p.Rows, int32(i))
	}
	m.state.at(end, &p.Groups)
	m.fail(p.Table.Upsert((*statestore.Keys)(b.Keys), p.Rows, p.Slots))
	values := make([]arrow.Array, len(m.c.programs))
	for i, p := range m.c.programs {
		arr, _, err := p.New().Run(b)
		m.fail(err)
		values[i] = arr
	}
	m.fail(m.c.addTo(m.accs, &p, values))
}

func (m *merger) merge(into, from int64) {
	var g aggfunc.Merge
	m.state.at(into, &g.Into)
	m.state.at(from, &g.From)
	g.Src = g.From.Table.Slots(nil)
	g.Dst = make([]statestore.Slot, len(g.Src))
	m.fail(g.Into.Table.UpsertFrom(g.From.Table, g.Src, g.Dst))
	distinct, others := splitDistinct(m.accs)
	m.fail(m.c.merge(others, &g))
	for i, d := range distinct {
		m.fail(d.MergeElements(&g.Into, g.From.Elements[i], g.From.Elements[i].Slots(nil)))
	}
	m.state.drop(from)
}

func (m *merger) results(end int64) string {
	var sorter statestore.Sorter
	table := m.state.rows.At(end)
	slots := sorter.Sort(table)
	text := ""
	for i, acc := range m.accs {
		out := columnar.NewBuffer(m.c.columns[i].Type, len(slots))
		acc.Emit(table, slots, out, func(j int, cause error) { text += fmt.Sprintln(j, cause) })
		text += fmt.Sprintln(m.c.columns[i].Name, out.Array())
	}
	return text
}

// constantOf returns a second argument for a function that takes a number there.
func constantOf(f *aggfunc.Function) string {
	if f == aggfunc.PercentileDisc {
		return "0.9"
	}
	return "99.9"
}
