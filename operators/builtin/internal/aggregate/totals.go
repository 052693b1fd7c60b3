package aggregate

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// totals runs an aggregate without a window. Its state is in namespace 0, with a group per key whose first word counts
// the key's rows. At the end of each epoch it retracts the old result of each changed key, and emits the new result.
type totals struct {
	verb.NoHooks
	operator.Strays
	compute    *computation
	accs       []aggfunc.Accumulator
	emitters   []aggfunc.Accumulator // accs, wrapped to apply the masks of late calls
	eval       *verb.Evaluator
	validators validators
	part       aggfunc.Input
	partials   partialReader
	rows       [2][]int32 // inserts and retractions
	state      windowTables
	finalizers []aggfunc.Finalizer     // the accumulators that implement Finalizer
	readers    []aggfunc.ElementReader // the accumulators that implement ElementReader
	limits     []float64               // by argument: the largest retractable value; 0 means no limit

	silent       bool       // see Silence
	deletesFirst bool       // an epoch emits the groups that have lost all rows before the others
	retracted    bool       // this instance may have retracted a row, so a group can have no rows
	only         *onlyGroup // nil unless this task has the row for no input

	expires table.ExpiryPlan
	expiry  *table.Expiry // nil if no key expires

	changed  []statestore.Changed
	results  totalsResults
	old, now []statestore.Slot // groups with a result at the start of the epoch, and at its end
	oldKeys  []statestore.Slot // for each group in old, its slot in the present table
	out      table.Changes
	traces   table.Traces
	contexts columnar.Traces // the trace contexts of the failed results
}

func newTotals(output *columnar.Schema, keys int, c *computation) *totals {
	t := &totals{compute: c, accs: c.accumulators(), eval: verb.NewEvaluator(c.programs), validators: c.validators(), limits: make([]float64, len(c.programs)),
		results: newTotalsResults(output, keys), out: table.NewChanges(output)}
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
	if t.deletesFirst {
		moveEmptyToFront(groups, changed)
	}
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
	return t.only.create(groups) // recreate the group, so that nothing is left of the retracted rows
}

// moveEmptyToFront reorders changed, so that the groups without rows come first.
func moveEmptyToFront(groups *statestore.Table, changed []statestore.Changed) {
	empty := 0
	for i, c := range changed {
		if !c.IsLive || groups.Words()[c.Is] == 0 {
			changed[i], changed[empty] = changed[empty], c
			empty++
		}
	}
}

// hasResult reports whether a group in state is a row of the table.
func (t *totals) hasResult(groups *statestore.Table, s statestore.Slot) bool {
	return groups.Words()[s] != 0 || t.compute.emptyRow
}

// emit emits the changes of some groups. was holds their state at the start of the epoch.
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

// reportFailed reports the failures among the first len(slots) rows of t.results, which belong to slots. The results
// must be encoded.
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

// Silence stops the results, and their failures, until one final ScanTable. The engine calls it if only the final table
// is needed.
func (t *totals) Silence() { t.silent = true }

// ScanTable implements operators.TableScanner. A result that has failed is no row of the table.
func (t *totals) ScanTable(out operators.Output) error {
	if err := t.scan(table.AllKeys, out); err != nil {
		return err
	}
	if t.silent && t.expiry == nil { // timers would outlast their keys
		t.state.drop(0) // otherwise the state would be written to disk when later operators need the memory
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

// ReadKey implements operators.KeyReader.
func (t *totals) ReadKey(partition int32, key []byte, out operators.Output) error {
	return t.scan(table.OneKey(partition, key), out)
}

// ListKeys implements operators.KeyReader.
func (t *totals) ListKeys(partition int32, from []byte, limit int) ([][]byte, error) {
	return verb.LeastKeys(partition, from, limit, t.state.rows)
}
