package aggregate

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// An aggregate of a table without `by` emits one row even if the table is empty, as in SQL: counts are 0, and other
// functions are null. Its group therefore stays in state when it has no rows. State records what readers have seen: if
// the group is missing, as at the first start or in the state of an older release, its row has not been emitted.

// emptyColumn is 1 in the row for no input, and else 0. It exists only for expressions that would fail in that row.
const emptyColumn = "no rows"

// planEmptyRow gives the computation a result for no input, which makes most columns nullable.
func (c *computation) planEmptyRow() {
	columns := slices.Clone(c.columns)
	for i := range columns {
		columns[i].Type.Nullable = columns[i].Type.Nullable || !c.calls[i].plan.Counts
	}
	failing := c.failingWhenEmpty(columns)
	c.emptyRow, c.columns = true, columns
	if len(failing) == 0 {
		return
	}
	for _, e := range failing {
		for _, call := range e.calls {
			call.NullIf = append(call.NullIf, emptyColumn)
		}
	}
	plan := &aggfunc.Plan{Result: columnar.Type{Kind: columnar.Int64}, Counts: true, Retractable: true,
		New: func(aggfunc.Location) aggfunc.Accumulator { return emptiness{} }}
	c.columns = append(c.columns, columnar.Column{Name: emptyColumn, Type: plan.Result})
	c.calls = append(c.calls, call{plan: plan, arg: -1, by: -1})
}

// failingWhenEmpty returns the entries that cannot be computed for no input, such as a share of the count.
// Every table begins empty, so they are null then, and do not stop the pipeline.
func (c *computation) failingWhenEmpty(columns []columnar.Column) (failing []*entry) {
	schema, err := columnar.NewSchema(columns...)
	if err != nil {
		return nil // the caller reports it
	}
	row := c.rowWhenEmpty(schema)
	for _, e := range c.entries {
		p, err := expr.CompileAround(e.Value.Text, e.results, schema, verb.ObjectOptions(e.Value))
		if own, _ := expr.Calls(e.Value.Text, isOwnScalar); err != nil || len(own) > 0 { // planning runs none of a program's code
			continue
		}
		if _, failed, _ := p.New().Run(row); failed.Len() > 0 {
			failing = append(failing, e)
		}
	}
	return failing
}

// rowWhenEmpty returns the results of the calls for no input.
func (c *computation) rowWhenEmpty(schema *columnar.Schema) *columnar.Batch {
	row := &columnar.Batch{Schema: schema, Rows: 1}
	for i, col := range verb.NewBuffers(schema.Columns) {
		if schema.Columns[i].Name == emptyColumn {
			col.AppendInt64(1)
		} else {
			zeroOrNull{zero: c.calls[i].plan.Counts}.Emit(nil, make([]statestore.Slot, 1), col, nil)
		}
		row.Cols = append(row.Cols, col.Array())
	}
	return row
}

// EmptyRow returns the row for no input, or nil if there is none. The engine tolerates failures of that row in later
// operators.
func (t *totals) EmptyRow() *columnar.Batch {
	if !t.compute.emptyRow {
		return nil
	}
	return t.compute.rowWhenEmpty(t.results.batch.Schema)
}

// emptiness computes emptyColumn from the number of rows.
type emptiness struct{}

func (emptiness) Add(*aggfunc.Input, arrow.Array) error { return nil }
func (emptiness) Merge(*aggfunc.Merge) error            { return nil }

func (emptiness) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, _ func(int, error)) {
	for _, s := range slots {
		if t.Words()[s] == 0 {
			out.AppendInt64(1)
		} else {
			out.AppendZero()
		}
	}
}

// nullIfEmpty emits null for a group without rows. Most functions assume that a group has a row.
type nullIfEmpty struct{ aggfunc.Accumulator }

func (n nullIfEmpty) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	for j, s := range slots {
		if t.Words()[s] == 0 {
			out.AppendNull()
		} else {
			n.Accumulator.Emit(t, slots[j:j+1], out, func(_ int, cause error) { fail(j, cause) })
		}
	}
}

// onlyGroup is the group of an aggregate with a row for no input, in the task that owns its key.
type onlyGroup struct {
	partition int32
	keys      statekey.Builder
}

// openOnlyGroup returns nil if another task owns the group.
func openOnlyGroup(v *statestore.View) *onlyGroup {
	partition := columnar.PartitionOf(columnar.HashKey(nil), v.StatePartitions())
	if !slices.Contains(v.Partitions(), partition) {
		return nil
	}
	return &onlyGroup{partition: partition}
}

// create adds the group to state, unless it exists. It does nothing if g is nil.
func (g *onlyGroup) create(groups *statestore.Table) error {
	if g == nil {
		return nil
	}
	if _, found, err := groups.FetchKey(g.partition, nil); err != nil || found {
		return err
	}
	_, err := g.keys.UpsertOne(groups, g.partition, nil)
	return err
}
