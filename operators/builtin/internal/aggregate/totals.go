package aggregate

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/spec"
	"github.com/millrace/millrace/statestore"
)

// totalsVersion increases when the encoding changes under the same layout.
const totalsVersion = 1

// planTotals plans an aggregate without window: a table with one row per key.
func planTotals(c *verb.Reader, in operators.PlanInput, by verb.Key) (*operators.Plan, error) {
	if fill := c.Get("fill"); fill.Set {
		c.Errorf(fill.Pos, "window", "fill requires a tumbling window")
	}
	list, compute := c.Get("compute"), planCompute(c, by.Columns, window.Assigner{}, nil)
	if compute == nil {
		return nil, c.Err()
	}
	key, taken := by.Names, slices.Clone(by.Names)
	ofTable := in.Tables[0] != nil
	if ofTable {
		compute.overTable()
	}
	for i, e := range list.Map {
		name, _, _ := strings.Cut(e.Value.Text, "(")
		switch f := compute.calls[i].plan; {
		case slices.Contains(taken, e.Key):
			c.Errorf(e.Pos, "duplicate", "column %q is taken", e.Key)
		case ofTable && f.Positions:
			c.Errorf(e.Value.Pos, "table-function", "%s needs event time, which table rows do not have", name).
				Hint = "order by a column instead, for instance max_by(status, changed_at)"
		case ofTable && !f.Retractable && !f.Elements:
			c.Errorf(e.Value.Pos, "table-function", "%s cannot retract a row when a table replaces it", name).Hint = "count_distinct can, and is exact"
		case f.Positions && !in.EventTime[0]:
			c.Errorf(e.Value.Pos, "event-time", "%s needs event time, which the input does not have", name)
		}
		taken = append(taken, e.Key)
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	output, err := columnar.NewSchema(slices.Concat(by.Columns, compute.columns)...)
	if err != nil {
		return nil, err
	}
	compute.reserved = 1 // the number of rows
	compute.assignState()
	if compute.elements > compute.maxElements {
		return nil, spec.Errorf(list.Pos, "range", "an aggregate over a table has at most %d functions that keep values", compute.maxElements)
	}
	layout := fmt.Sprintf("by {%s} compute %s", by, compute.layoutText())
	plan := &operators.Plan{
		Output: output, Table: &operators.Table{Key: key}, Class: operators.Convergent, Key: [][]string{key},
		Columns: [][]string{verb.ColumnsOf(c.Schema, compute.programs, key...)},
		MayFail: true, Positions: compute.positions && !ofTable, Warnings: compute.warnings,
		StateVersion: totalsVersion, StateLayout: layout,
		KeepsTraces: true,
		New:         func() (operators.Operator, error) { return newTotals(output, len(key), compute), nil },
	}
	if compute.hasHistograms() {
		plan.StateVersion, plan.OldestState = histogramVersion, totalsVersion
	}
	for _, p := range compute.programs {
		plan.Notes = append(plan.Notes, verb.Note("argument", p))
	}
	return plan, nil
}

// totals runs an aggregate without a window. Its state is one group of tables, with the
// number of rows in the first word of each key.
type totals struct {
	verb.NoHooks
	compute    *computation
	accs       []aggfunc.Accumulator
	eval       *verb.Evaluator
	part       aggfunc.Input
	rows       [2][]int32 // inserts and retractions
	state      windowTables
	finalizers []aggfunc.Finalizer // of accs
	limits     []float64           // by argument: the largest retractable value; 0 means no limit

	changed  []statestore.Changed
	old      results // results at the start of the epoch
	now      results
	out      table.Changes
	traces   table.Traces
	contexts columnar.Traces // of the failed results in now
}

func newTotals(output *columnar.Schema, keys int, c *computation) *totals {
	t := &totals{compute: c, accs: c.accumulators(), eval: verb.NewEvaluator(c.programs), limits: make([]float64, len(c.programs)),
		old: newResults(output, keys), now: newResults(output, keys), out: table.NewChanges(output)}
	for i, call := range c.calls {
		if k, ok := t.accs[i].(aggfunc.Finalizer); ok && !call.shared {
			t.finalizers = append(t.finalizers, k)
		}
		if limit := call.plan.MaxRetractable; limit > 0 && (t.limits[call.arg] == 0 || limit < t.limits[call.arg]) {
			t.limits[call.arg] = limit
		}
	}
	return t
}

func (t *totals) Open(ctx *operators.Context) error {
	if ctx.State == nil {
		return errors.New("aggregate: opened without state")
	}
	if err := t.compute.openTraces(ctx.State, &t.traces); err != nil {
		return err
	}
	return t.state.open(ctx.State, rowSpace, t.compute)
}

func (t *totals) Process(_ int, b *columnar.Batch, out operators.Output) error {
	args, sel, err := t.eval.Run(b, out)
	if err != nil || len(sel) == 0 {
		return err
	}
	t.rows[0], t.rows[1] = t.rows[0][:0], t.rows[1][:0]
	for _, i := range sel {
		switch {
		case b.Back == nil:
			t.rows[0] = append(t.rows[0], i)
		case !t.retractable(args, int(i)):
			out.RowError(b, i, errNotRetractable)
		case b.Back[i]:
			t.rows[1] = append(t.rows[1], i)
		default:
			t.rows[0] = append(t.rows[0], i)
		}
	}
	for retract, rows := range t.rows {
		if err := t.add(b, rows, args, retract == 1); err != nil {
			return err
		}
	}
	return nil
}

var errNotRetractable = errors.New("an aggregate over a table cannot retract infinity, NaN or, for a variance, a value above 1e154")

// retractable reports whether all arguments of a row can be retracted.
func (t *totals) retractable(args []arrow.Array, row int) bool {
	for i, limit := range t.limits {
		if f, ok := args[i].(*array.Float64); ok && limit > 0 && f.IsValid(row) && !(math.Abs(f.Value(row)) <= limit) {
			return false
		}
	}
	return true
}

// add accumulates or retracts rows.
func (t *totals) add(b *columnar.Batch, rows []int32, args []arrow.Array, retract bool) error {
	if len(rows) == 0 {
		return nil
	}
	p := &t.part
	t.state.at(0, &p.Groups)
	p.Retract = retract
	if err := p.Locate(b, rows); err != nil {
		return err
	}
	p.CountRows()
	if err := t.traces.Add(table.ThisEpoch, b, b.Keys, rows); err != nil {
		return err
	}
	return t.compute.addTo(t.accs, p, args)
}

// FlushEpoch emits the results that have changed and removes keys without rows.
func (t *totals) FlushEpoch(out operators.Output) error {
	defer t.traces.Drop(table.ThisEpoch)
	t.state.at(0, &t.part.Groups)
	groups := t.part.Table
	for _, k := range t.finalizers {
		if err := k.Finalize(&t.part.Groups); err != nil {
			return err
		}
	}
	was, changed := groups.Changed(t.changed[:0])
	t.changed = changed
	for len(changed) > 0 {
		n := min(len(changed), verb.ResultBatch/2)
		if err := t.emit(was, groups, changed[:n], out); err != nil {
			return err
		}
		changed = changed[n:]
	}
	for _, c := range t.changed {
		if c.IsLive && groups.Words()[c.Is] == 0 {
			if err := groups.Remove(c.Is); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *totals) emit(was, groups *statestore.Table, changed []statestore.Changed, out operators.Output) error {
	t.old.reset()
	t.now.reset()
	for _, c := range changed {
		if c.WasLive && was.Words()[c.Was] != 0 {
			t.old.add(c.Was, c.Is)
		}
		if c.IsLive && groups.Words()[c.Is] != 0 {
			t.now.add(c.Is, c.Is)
		}
	}
	if err := errors.Join(t.old.compute(was, groups, t.accs), t.now.compute(groups, groups, t.accs)); err != nil {
		return err
	}
	t.contexts.Reset()
	for i, cause := range t.now.causes {
		if cause != nil {
			t.contexts.Add(i, t.traces.Of(table.ThisEpoch, groups, t.now.of[i]))
			t.now.batch.Traces = t.contexts.OrNil()
			out.RowError(&t.now.batch, int32(i), cause)
		}
	}
	old, now := 0, 0
	for _, c := range changed {
		had, has := t.old.next(&old, c.Is), t.now.next(&now, c.Is)
		if had >= 0 && has >= 0 && string(t.old.text.Key(had)) == string(t.now.text.Key(has)) {
			continue
		}
		t.out.Trace = t.traces.Of(table.ThisEpoch, groups, c.Is)
		t.old.copyTo(&t.out, had, true)
		t.now.copyTo(&t.out, has, false)
	}
	return t.out.Flush(out)
}

// ScanTable implements operators.TableScanner. A result that has failed is no row of the table.
func (t *totals) ScanTable(out operators.Output) error {
	t.state.at(0, &t.part.Groups)
	table := t.part.Table
	t.out.Trace = nil
	for groups := range slices.Chunk(table.Slots(nil), verb.ResultBatch) {
		t.now.reset()
		for _, s := range groups {
			t.now.add(s, s)
		}
		if err := t.now.compute(table, table, t.accs); err != nil {
			return err
		}
		at := 0
		for _, s := range groups {
			t.now.copyTo(&t.out, t.now.next(&at, s), false)
		}
		if err := t.out.Flush(out); err != nil {
			return err
		}
	}
	return nil
}

// results holds the output rows of groups: key columns, then computed columns.
type results struct {
	keys   int // number of leading key columns
	cols   []*columnar.Buffer
	batch  columnar.Batch
	all    []int             // 0, 1, 2, ...
	text   table.Encoded     // of whole rows, to compare them
	slots  []statestore.Slot // of the groups
	of     []statestore.Slot // where their keys are now
	causes []error           // by row: why the result failed
	key    []byte
}

func newResults(schema *columnar.Schema, keys int) results {
	return results{keys: keys, cols: verb.NewBuffers(schema.Columns), batch: columnar.Batch{Schema: schema}, all: verb.AllColumns(schema)}
}

func (r *results) reset() { r.slots, r.of = r.slots[:0], r.of[:0] }

func (r *results) add(slot, key statestore.Slot) {
	r.slots, r.of = append(r.slots, slot), append(r.of, key)
}

// compute builds the rows of groups in t, whose keys are in now.
func (r *results) compute(t, now *statestore.Table, accs []aggfunc.Accumulator) error {
	for _, c := range r.cols {
		c.Reset(c.Type)
	}
	r.causes = append(r.causes[:0], make([]error, len(r.slots))...)
	for _, s := range r.of {
		r.key = now.Key(r.key[:0], s)
		if err := columnar.DecodeKey(r.key, r.cols[:r.keys]); err != nil {
			return fmt.Errorf("aggregate: the key %x: %w", r.key, err)
		}
	}
	for i, acc := range accs {
		column := r.batch.Schema.Columns[r.keys+i].Name
		acc.Emit(t, r.slots, r.cols[r.keys+i], func(row int, cause error) { r.causes[row] = fmt.Errorf("%s: %w", column, cause) })
	}
	r.batch.Cols, r.batch.Rows = r.batch.Cols[:0], len(r.slots)
	for _, c := range r.cols {
		r.batch.Cols = append(r.batch.Cols, c.Array())
	}
	r.text.Of(&r.batch, r.all)
	return nil
}

// next returns the row of the group whose key is in the given slot, -1 if it has none.
// Groups must be requested in the order in which they were added.
func (r *results) next(at *int, key statestore.Slot) int32 {
	if *at == len(r.of) || r.of[*at] != key {
		return -1
	}
	*at++
	if r.causes[*at-1] != nil {
		return -1
	}
	return int32(*at - 1)
}

// copyTo adds a row to out; -1 is none.
func (r *results) copyTo(out *table.Changes, row int32, retract bool) {
	if row < 0 {
		return
	}
	out.Begin(retract)
	for i, col := range out.Cols {
		col.AppendFrom(r.batch.Cols[i], int(row))
	}
}
