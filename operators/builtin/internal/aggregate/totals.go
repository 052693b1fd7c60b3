package aggregate

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/contract/hints"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
	"github.com/millrace/millrace/statestore"
)

// State versions of an aggregate without window, besides histogramVersion and sharedVersion.
const (
	totalsVersion  = 1
	orderedVersion = 4 // over a table, min_by and max_by store the second argument with the result
)

// planTotals plans an aggregate without window: a table with one row per key. final is set for its operators.Plan.Final.
func planTotals(c *verb.Reader, in operators.PlanInput, by verb.Key, final bool) (*operators.Plan, error) {
	if fill := c.Get("fill"); fill.Set {
		c.Errorf(fill.Pos, "window", "fill requires a tumbling window")
	}
	list, compute := c.Get("compute"), planCompute(c, by.Columns, window.Assigner{}, nil)
	if compute == nil {
		return nil, c.Err()
	}
	key, taken := by.Names, slices.Clone(by.Names)
	ofTable := in.Tables[0] != nil
	compute.withoutWindow(ofTable, final)
	for _, e := range list.Map {
		if slices.Contains(taken, e.Key) {
			c.Errorf(e.Pos, "duplicate", "column %q is taken", e.Key)
		}
		taken = append(taken, e.Key)
	}
	for _, call := range compute.calls {
		switch f, name := call.plan, call.function.Name; {
		case ofTable && f.Positions:
			c.Errorf(call.pos, "table-function", "%s needs event time, which table rows do not have", name).
				Hint = "order by a column instead, for instance max_by(status, changed_at)"
		case ofTable && !f.Retractable && !f.Elements:
			err := c.Errorf(call.pos, "table-function", "%s cannot retract a row when a table replaces it", name)
			err.Hint = "count_distinct can, and is exact"
			if call.function.PlanArgs != nil {
				err.Hint = "give it a Retract function where the program registers it"
			}
		case f.Positions && f.OverTable == nil && !in.EventTime[0]: // what works over a table needs no time
			c.Errorf(call.pos, "event-time", "%s needs event time, which the input does not have", name).Hint = hints.EventTime
		}
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	if (ofTable || in.Config.Values[question.EmptyRow].Bool) && len(key) == 0 {
		compute.planEmptyRow(list)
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
	if !ofTable {
		compute.shareSets()
	}
	compute.header, compute.newest = fmt.Sprintf("by {%s} compute ", by), sharedVersion
	compute.convert = convertTotals
	plan := &operators.Plan{
		Output: output, Table: &operators.Table{Key: key}, Class: operators.Convergent, Key: [][]string{key},
		Columns: [][]string{verb.ColumnsOf(c.Schema, compute.programs, key...)},
		MayFail: true, Positions: compute.positions && !ofTable, Warnings: compute.warnings,
		StateVersion: totalsVersion, StateLayout: compute.header + compute.layoutText(),
		KeepsTraces: true,
	}
	plan.Combine = compute.combining(by.Columns, func() (operators.Operator, *windowTables) {
		t := newTotals(output, len(key), compute)
		return t, &t.state
	})
	expires := table.PlanExpiry(c, in, by, true, plan).WithFlags(plan, compute.flags, compute.lateColumns(key))
	if expire := c.Get("expire"); expire.Duration > 0 && compute.elements > maxExpiringElements {
		c.Errorf(expire.Pos, "range", "with expire, at most %d functions may keep their distinct values", maxExpiringElements).Hint =
			"compute the others in a second aggregate of the same rows"
	}
	plan.New = func() (operators.Operator, error) {
		t := newTotals(output, len(key), compute)
		t.expires = expires
		return t, nil
	}
	if !plan.Expires && slices.ContainsFunc(compute.calls, func(k call) bool { return k.plan.Final != nil }) {
		once, err := planTotals(c, in, by, true)
		if err != nil {
			return nil, err
		}
		plan.Final = func(p *operators.Plan, _ []string) { p.New = once.New }
	}
	if compute.hasHistograms() {
		plan.StateVersion, plan.OldestState = histogramVersion, totalsVersion
	}
	if ofTable && slices.ContainsFunc(compute.calls, func(k call) bool { return k.by >= 0 }) {
		plan.StateVersion, plan.OldestState = orderedVersion, totalsVersion
	}
	if compute.sharedSets > 0 {
		plan.StateVersion, plan.OldestState = sharedVersion, totalsVersion
	}
	for _, p := range compute.programs {
		plan.Notes = append(plan.Notes, verb.Note("argument", p))
	}
	return compute.finish(c, by, plan)
}

// totals runs an aggregate without a window. Its state is one group of tables, with the
// number of rows in the first word of each key.
type totals struct {
	verb.NoHooks
	operator.Strays
	compute    *computation
	accs       []aggfunc.Accumulator
	emitters   []aggfunc.Accumulator // accs, as they emit
	eval       *verb.Evaluator
	validators validators
	part       aggfunc.Input
	partials   partialReader
	rows       [2][]int32 // inserts and retractions
	state      windowTables
	finalizers []aggfunc.Finalizer     // of accs
	readers    []aggfunc.ElementReader // likewise
	limits     []float64               // by argument: the largest retractable value; 0 means no limit

	silent    bool       // see Silence
	retracted bool       // this instance may have retracted a row, so a key can be without rows
	only      *onlyGroup // nil unless this task has the row for no input

	expires table.ExpiryPlan
	expiry  *table.Expiry // nil if no key expires

	changed  []statestore.Changed
	results  results
	old, now []statestore.Slot // groups with a result at the start of the epoch, and at its end
	oldKeys  []statestore.Slot // where the keys of old are now
	out      table.Changes
	traces   table.Traces
	contexts columnar.Traces // of the failed results
}

func newTotals(output *columnar.Schema, keys int, c *computation) *totals {
	t := &totals{compute: c, accs: c.accumulators(), eval: verb.NewEvaluator(c.programs), validators: c.validators(), limits: make([]float64, len(c.programs)),
		results: newResults(output, keys), out: table.NewChanges(output)}
	for i, call := range c.calls {
		if k, ok := t.accs[i].(aggfunc.Finalizer); ok && !call.shared {
			t.finalizers = append(t.finalizers, k)
		}
		if r, ok := t.accs[i].(aggfunc.ElementReader); ok {
			t.readers = append(t.readers, r)
		}
		if limit := call.plan.MaxRetractable; limit > 0 && (t.limits[call.arg] == 0 || limit < t.limits[call.arg]) {
			t.limits[call.arg] = limit
		}
		if c.emptyRow && !call.plan.Counts {
			t.accs[i] = nullIfEmpty{t.accs[i]}
		}
	}
	t.emitters = c.masking(t.accs)
	return t
}

func (t *totals) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("aggregate: opened without state")
	}
	if err := t.compute.openTraces(ctx.State, &t.traces); err != nil {
		return err
	}
	if t.expiry, err = t.expires.Open(ctx, t); err != nil {
		return err
	}
	if t.compute.emptyRow {
		t.only = openOnlyGroup(ctx.State)
	}
	return t.state.open(ctx.State.Paged, rowSpace, t.compute)
}

// Apply implements table.Expiring.
func (t *totals) Apply(b *columnar.Batch, out operators.Output) error {
	if columns := len(t.compute.input.Columns); len(t.compute.flags) > 0 && len(b.Cols) > columns {
		bare, flags := *b, b.Cols[columns:]
		bare.Cols = b.Cols[:columns]
		b = &bare
		if slices.ContainsFunc(flags, func(f arrow.Array) bool { return f.NullN() > 0 }) {
			return t.applyOlder(b, flags, out)
		}
	}
	args, sel, err := t.eval.Run(b, out)
	if err != nil {
		return err
	}
	return t.applyValues(b, args, sel, out)
}

// applyValues applies some rows of b, given the results of the programs.
func (t *totals) applyValues(b *columnar.Batch, args []arrow.Array, sel []int32, out operators.Output) error {
	if len(sel) == 0 {
		return nil
	}
	sel, t.part.Unvalidated = t.validators.runIfNeeded(b, args, sel, out)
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
	p.Retract, t.retracted = retract, t.retracted || retract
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
	if err := t.expiry.Flush(out); err != nil {
		return err
	}
	t.state.at(0, &t.part.Groups)
	groups := t.part.Table
	if err := t.only.create(groups); err != nil {
		return err
	}
	for _, k := range t.finalizers {
		if err := k.Finalize(&t.part.Groups); err != nil {
			return err
		}
	}
	if t.silent && !t.retracted {
		return nil
	}
	was, changed := groups.Changed(t.changed[:0])
	t.changed = changed
	for len(changed) > 0 && !t.silent {
		n := min(len(changed), verb.ResultBatch/2)
		if err := t.emit(was, groups, changed[:n], out); err != nil {
			return err
		}
		changed = changed[n:]
	}
	t.NoteCount(uint64(t.part.Least))
	for _, c := range t.changed {
		if !c.IsLive {
			continue
		}
		t.NoteCount(groups.Words()[c.Is])
		if groups.Words()[c.Is] == 0 {
			if err := groups.Remove(c.Is); err != nil {
				return err
			}
		}
	}
	return t.only.create(groups) // again, so that nothing is left of the retracted rows
}

// hasResult reports whether a group in state is a row of the table.
func (t *totals) hasResult(groups *statestore.Table, s statestore.Slot) bool {
	return groups.Words()[s] != 0 || t.compute.emptyRow
}

func (t *totals) emit(was, groups *statestore.Table, changed []statestore.Changed, out operators.Output) error {
	t.old = t.old[:0]
	t.oldKeys = t.oldKeys[:0]
	t.now = t.now[:0]
	for _, c := range changed {
		if c.WasLive && t.hasResult(was, c.Was) {
			t.old, t.oldKeys = append(t.old, c.Was), append(t.oldKeys, c.Is)
		}
		if c.IsLive && t.hasResult(groups, c.Is) {
			t.now = append(t.now, c.Is)
		}
	}
	r := &t.results
	r.reset()
	if err := errors.Join(r.add(groups, t.now, groups, t.now, t.emitters), r.add(was, t.old, groups, t.oldKeys, t.emitters)); err != nil {
		return err
	}
	r.encode()
	t.reportFailed(groups, t.now, out)
	old, now := 0, 0
	for _, c := range changed {
		had, has := r.next(t.oldKeys, len(t.now), &old, c.Is), r.next(t.now, 0, &now, c.Is)
		if had >= 0 && has >= 0 && string(r.text.Key(had)) == string(r.text.Key(has)) {
			continue
		}
		t.out.Trace = t.traces.Of(table.ThisEpoch, groups, c.Is)
		r.pick(&t.out, had, true)
		r.pick(&t.out, has, false)
	}
	return r.flush(&t.out, out)
}

// reportFailed reports the failures among the first results, which are those of slots and are encoded.
func (t *totals) reportFailed(groups *statestore.Table, slots []statestore.Slot, out operators.Output) {
	r := &t.results
	t.contexts.Reset()
	for i, cause := range r.causes[:len(slots)] {
		if cause != nil {
			t.contexts.Add(i, t.traces.Of(table.ThisEpoch, groups, slots[i]))
			r.batch.Traces = t.contexts.OrNil()
			out.RowError(&r.batch, int32(i), failedResult(&r.batch, int32(i), r.batch.Schema.Columns[:r.keys], cause))
		}
	}
}

// Silence leaves the results, and their failures, to one ScanTable. The engine calls it if only the final table is needed.
func (t *totals) Silence() { t.silent = true }

// ScanTable implements operators.TableScanner. A result that has failed is no row of the table.
func (t *totals) ScanTable(out operators.Output) error {
	if err := t.scan(table.AllKeys, out); err != nil {
		return err
	}
	if t.silent && t.expiry == nil { // timers would outlast their keys
		t.state.drop(0) // or it would be written to disk when later operators need the memory
	}
	return nil
}

// scan emits the results whose keys are in a span.
func (t *totals) scan(span statestore.Span, out operators.Output) error {
	for _, r := range t.readers {
		t.state.at(0, &t.part.Groups)
		r.UseElements(t.part.Elements)
	}
	return table.EachPage(t.state.rows.At(0), span, func(page *statestore.Table, slots []statestore.Slot) error {
		return t.emitRows(page, slots, out)
	})
}

// emitRows emits the results of the groups in slots of a page.
func (t *totals) emitRows(page *statestore.Table, slots []statestore.Slot, out operators.Output) error {
	r := &t.results
	t.out.Trace = nil
	for groups := range slices.Chunk(slots, verb.ResultBatch) {
		r.reset()
		if err := r.add(page, groups, page, groups, t.emitters); err != nil {
			return err
		}
		if t.silent && cmp.Or(r.causes...) != nil {
			r.encode()
			t.reportFailed(page, groups, out)
		}
		at := 0
		for _, s := range groups {
			r.pick(&t.out, r.next(groups, 0, &at, s), false)
		}
		if err := r.flush(&t.out, out); err != nil {
			return err
		}
	}
	return nil
}

// results holds the output rows of groups: key columns, then computed columns.
type results struct {
	keys     int // number of leading key columns
	cols     []*columnar.Buffer
	batch    columnar.Batch
	computed []int         // the columns after the key
	text     table.Encoded // of those, to compare rows
	causes   []error       // by row: why the result failed
	picked   []int32       // the rows to emit
	key      []byte
}

func newResults(schema *columnar.Schema, keys int) results {
	return results{keys: keys, cols: verb.NewBuffers(schema.Columns), batch: columnar.Batch{Schema: schema}, computed: verb.AllColumns(schema)[keys:]}
}

func (r *results) reset() {
	for _, c := range r.cols {
		c.Reset(c.Type)
	}
	r.causes, r.picked = r.causes[:0], r.picked[:0]
}

// add appends the rows of the groups in slots of t, whose keys are in the slots keys of now.
func (r *results) add(t *statestore.Table, slots []statestore.Slot, now *statestore.Table, keys []statestore.Slot, accs []aggfunc.Accumulator) error {
	var first, column int
	fail := func(row int, cause error) {
		r.causes[first+row] = fmt.Errorf("%s: %w", r.batch.Schema.Columns[column].Name, cause)
	}
	for len(slots) > 0 {
		n := min(len(slots), statestore.PrefetchRows)
		first, r.causes = len(r.causes), append(r.causes, make([]error, n)...)
		now.Prefetch(keys[:n])
		for _, s := range keys[:n] {
			r.key = now.Key(r.key[:0], s)
			if err := columnar.DecodeKey(r.key, r.cols[:r.keys]); err != nil {
				return fmt.Errorf("aggregate: the key %x: %w", r.key, err)
			}
		}
		for i, acc := range accs {
			column = r.keys + i
			acc.Emit(t, slots[:n], r.cols[column], fail)
		}
		slots, keys = slots[n:], keys[n:]
	}
	return nil
}

// encode sets r.batch and r.text.
func (r *results) encode() {
	r.batch.Cols, r.batch.Rows = r.batch.Cols[:0], len(r.causes)
	for _, c := range r.cols {
		r.batch.Cols = append(r.batch.Cols, c.Array())
	}
	r.text.Of(&r.batch, r.computed)
}

// next returns the row of the group whose key is in the given slot, -1 if it has none. The rows of keys
// begin at first. Groups must be requested in that order, and at counts those that were.
func (r *results) next(keys []statestore.Slot, first int, at *int, key statestore.Slot) int32 {
	if *at == len(keys) || keys[*at] != key {
		return -1
	}
	row := first + *at
	*at++
	if r.causes[row] != nil {
		return -1
	}
	return int32(row)
}

// pick begins a row of changes, whose values flush adds; -1 is none.
func (r *results) pick(changes *table.Changes, row int32, retract bool) {
	if row >= 0 {
		changes.Begin(retract)
		r.picked = append(r.picked, row)
	}
}

// flush emits the picked rows.
func (r *results) flush(changes *table.Changes, out operators.Output) error {
	for i, col := range changes.Cols {
		col.Take(r.cols[i], r.picked)
	}
	return changes.Flush(out)
}
