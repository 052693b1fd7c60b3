package builtin

import (
	"fmt"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/statestore"
)

// TestHeldColumns changes what is read downstream while a row waits in its state. A column
// that was not needed is null from then on, and where it has no nulls the row is an error row.
func TestHeldColumns(t *testing.T) {
	schema := operatortest.Schema(t, "shop: string, amount: int64|null, note: string")
	window, all := operatortest.Config{"tumbling": "10s"}, []string{"shop", "amount", "note"}
	for _, c := range []struct {
		spec   *operators.Spec
		config operatortest.Config
	}{
		{dedupSpec, operatortest.Config{"by": "shop", "within": "10s"}},
		{topSpec, operatortest.Config{"by": "shop", "rows": 1, "order": "shop", "window": window}},
		{aggregateSpec, operatortest.Config{"by": "shop", "window": operatortest.Config{"last": "10s"}, "compute": operatortest.Map{{"n", "count() where shop > \"a\""}}}},
		{joinSpec, operatortest.Config{"on": operatortest.Config{"columns": "shop"}, "within": operatortest.Config{"apart": "10s"}, "prefix": "right_"}},
		{joinSpec, operatortest.Config{"on": operatortest.Config{"columns": "shop"}, "within": operatortest.Config{"apart": "10s"}, "prefix": "right_", "keep": "left"}},
	} {
		plan := operatortest.Case{Spec: c.spec, Schemas: slices.Repeat([]*columnar.Schema{schema}, max(1, len(c.spec.Inputs))), Config: c.config}.Plan(t)
		for _, w := range []struct {
			before, after []string
			want          string
		}{
			{all, all, "[x 7 n]"},
			{nil, all, "[x 7 n]"},
			{all, []string{"shop", "note"}, "[x (null) n]"},
			{all, []string{"shop"}, "[x (null) (null)]"},
			{[]string{"shop", "note"}, nil, "[x (null) n]"},
			{[]string{"shop"}, []string{"shop", "amount"}, "[x (null) (null)]"},
			{[]string{"shop"}, nil, "the version of the pipeline that read this row did not keep its column note, which nothing needed then"},
		} {
			r := &heldRun{schema: schema, plan: plan}
			if got := r.run(t, w.before, w.after); got != w.want {
				t.Errorf("%s, %v and then %v: %s, want %s", c.spec.Name, w.before, w.after, got, w.want)
			}
		}
	}
}

// heldRun is two runs of an operator over one state: a row comes in the first, and leaves in
// the second.
type heldRun struct {
	schema *columnar.Schema
	plan   *operators.Plan
	op     operators.Operator
	told   string
}

func (r *heldRun) run(t *testing.T, before, after []string) string {
	store, err := statestore.Open(statestore.Options{FS: vfstest.NewMem(), Dir: "/s", Identity: statestore.Identity{Partitions: 1}})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	task, err := store.Task([]int32{0})
	if err != nil {
		t.Fatal(err)
	}
	defer task.Release()
	r.open(t, task, before)
	if err := r.op.Process(0, r.row(before), r); err != nil {
		t.Fatal(err)
	}
	if err := r.op.(operators.EpochFlusher).FlushEpoch(r); err != nil {
		t.Fatal(err)
	}
	task.Commit()
	held := task.Stats().Bytes
	task.Abort()
	if free := task.Stats().Bytes; free >= held {
		t.Errorf("state takes %d bytes with a row in memory, and %d without", held, free)
	}
	r.open(t, task, after)
	if len(r.plan.Key) > 1 {
		if err := r.op.Process(1, r.row(after), r); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.op.Watermark(columnar.MaxTime, r); err != nil {
		t.Fatal(err)
	}
	return r.told
}

func (r *heldRun) open(t *testing.T, task *statestore.Task, wanted []string) {
	var err error
	if r.op, err = r.plan.New(); err != nil {
		t.Fatal(err)
	}
	if err := r.op.Open(&operators.Context{State: task.View("op"), Wanted: &[][]string{wanted, wanted}}); err != nil {
		t.Fatal(err)
	}
}

// row returns a batch of one row, as an exchange brings it: without the columns that are not wanted.
func (r *heldRun) row(wanted []string) *columnar.Batch {
	b := &columnar.Batch{Schema: r.schema, Rows: 1, EventTime: []int64{5}, Keys: &columnar.Keys{}, Cols: make([]arrow.Array, len(r.schema.Columns))}
	for i, c := range r.schema.Columns {
		if wanted != nil && !slices.Contains(wanted, c.Name) {
			continue
		}
		col := columnar.NewBuffer(c.Type, 1)
		if c.Type.Kind == columnar.Int64 {
			col.AppendInt64(7)
		} else {
			col.AppendString(map[string]string{"shop": "x", "note": "n"}[c.Name])
		}
		b.Cols[i] = col.Array()
	}
	new(columnar.KeyEncoder).Encode(b, []int{0}, 1, b.Keys)
	return b
}

func (r *heldRun) Emit(b *columnar.Batch) error {
	r.told += fmt.Sprint([]string{b.Cols[0].ValueStr(0), b.Cols[1].ValueStr(0), b.Cols[2].ValueStr(0)})
	return nil
}

func (r *heldRun) EmitTo(string, *columnar.Batch) error { panic("no port") }

func (r *heldRun) RowError(_ *columnar.Batch, _ int32, cause error) { r.told += cause.Error() }
