package aggregate

import (
	"cmp"
	"encoding/binary"
	"errors"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// State spaces of over.
const (
	overRowSpace = iota
	overPendingSpace
)

// over runs the verb over. Process only counts the copies of each row in state; see over_rows.go. FlushEpoch recomputes
// the partitions that have changed, and emits the results that differ from the stored results. A partition is here the
// rows with one value of `by`, as in SQL's PARTITION BY. If it can, it recomputes only a part; see overNearby.
//
// One row can change the results of all other rows, so emitting a partition can take several epochs.
//
//  1. State has exactly the results that readers have.
//  2. A partition is pending while its stored results may be outdated.
//  3. A change of the input is emitted in its own epoch; only its effects on other rows wait. So a key has at most one row
//     at each commit, even if it moves to a partition of another task.
type over struct {
	verb.NoHooks
	*overPlan
	eval       *verb.Evaluator
	validators validators
	columns    []int // the indexes of all input columns
	silent     bool
	skipsIDs   bool // nothing reads the ID, so it is null

	view    *statestore.View
	rows    *statestore.Tables
	pending *statestore.Tables // by -> 1 if this epoch has changed its input, else 0
	traces  table.Traces

	nearby  overNearby
	loaded  overRows
	results *overResults
	memory  overMemory
	step    overStep
	writes  overWrites

	values, identities table.Encoded
	keys               statekey.Builder
	reader             table.PrefixReader
	slots              []statestore.Slot
	key, result        []byte
	out                table.Changes
}

func newOver(p *overPlan) *over {
	o := &over{overPlan: p, eval: verb.NewEvaluator(p.programs()), validators: p.compute.validators(), columns: verb.AllColumns(p.input), out: table.NewChanges(p.output)}
	o.results = newOverResults(p, &o.memory)
	o.nearby = overNearby{reach: p.reach(), sorter: p.order.Sorter(), orders: map[string]*rowOrder{}}
	return o
}

func (o *over) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("over: opened without state")
	}
	o.view, o.memory.view = ctx.State, ctx.State
	o.nearby.view = ctx.State
	if o.rows, err = o.view.Paged(overRowSpace, overLayout); err != nil {
		return err
	}
	o.pending, err = o.view.Paged(overPendingSpace, statestore.Layout{Words: 1})
	return cmp.Or(err, o.traces.Open(o.view))
}

func (o *over) Process(_ int, b *columnar.Batch, out operators.Output) error {
	order, sel, err := o.accepted(b, out)
	if err != nil || len(sel) == 0 {
		return err
	}
	if err := o.count(b.Select(sel)); err != nil || o.silent {
		return err
	}
	o.nearby.noteChanges(b.Select(sel), order, &o.keys.Keys)
	pending := o.pending.At(0)
	o.slots = zeroed(o.slots, len(sel))
	if err := pending.Upsert((*statestore.Keys)(b.Keys), sel, o.slots); err != nil {
		return err
	}
	for _, s := range o.slots {
		pending.Words()[s] = 1
	}
	return o.traces.Add(table.ThisEpoch, b, b.Keys, sel)
}

// accepted returns the rows of b for which no expression fails, and the values of `order`. It reports the other rows,
// which must not be stored.
func (o *over) accepted(b *columnar.Batch, out operators.Output) (order []arrow.Array, sel []int32, err error) {
	args, sel, err := o.eval.Run(b, out)
	if err != nil || len(sel) == 0 {
		return nil, nil, err
	}
	return args[len(o.compute.programs):], o.validators.run(b, args, sel, out), nil
}

// count adds 1 to the stored number of copies for each selected row of b, or subtracts 1 for a retraction. It
// leaves their state keys in o.keys.
func (o *over) count(b *columnar.Batch) error {
	o.values.Of(b, o.columns)
	o.identities.Of(b, o.identity)
	o.keys.Reset()
	for _, i := range b.Sel {
		by, identity := b.Keys.Key(i), o.identities.Key(i)
		o.key = append(append(o.key[:0], identity...), o.values.Key(i)...)
		o.key = binary.BigEndian.AppendUint32(o.key, uint32(len(by)+len(identity)))
		o.key = binary.BigEndian.AppendUint32(o.key, 0)
		o.keys.Add(b.Keys.Partition[i], by, o.key)
	}
	rows := o.rows.At(0)
	slots, err := o.keys.Upsert(rows)
	if err != nil {
		return err
	}
	for j, i := range b.Sel {
		if b.Back != nil && b.Back[i] {
			rows.Words()[slots[j]+overCopies]--
		} else {
			rows.Words()[slots[j]+overCopies]++
		}
	}
	return nil
}

// load copies a stored row to the last partition in o.loaded, and charges its memory.
func (o *over) load(key []byte, page *statestore.Table, s statestore.Slot) error {
	copies := max(1, int(page.Words()[s+overCopies]))
	if err := o.memory.add(copies*len(key) + len(page.Blob(s, 0))); err != nil {
		return explainMemory(err)
	}
	o.loaded.add(key, page, s)
	return nil
}

// withResults computes the partitions in memory, calls emit, and drops them.
func (o *over) withResults(emit func(operators.Output) error, out operators.Output) error {
	const keptBytes = 16 * verb.ResultBytes // the buffers of larger partitions are not kept for the next
	if o.numbered && !o.skipsIDs {
		o.loaded.number()
	}
	if err := o.results.compute(&o.loaded); err != nil {
		return explainMemory(err)
	}
	large := o.memory.used > keptBytes
	o.memory.release() // nothing grows from here on, and an exhausted budget would make every step tiny
	if err := emit(out); err != nil {
		return err
	}
	if large {
		o.loaded, o.results = overRows{Strays: o.loaded.Strays}, newOverResults(o.overPlan, &o.memory)
	}
	o.loaded.reset()
	return nil
}

// decode appends a row of the output to its columns.
func (o *over) decode(values, results []byte, id uint64, cols []*columnar.Buffer) error {
	if o.numbered {
		if !o.skipsIDs {
			cols[len(cols)-1].AppendInt64(int64(id))
		}
		cols = cols[:len(cols)-1]
	}
	return cmp.Or(columnar.DecodeKey(values, cols[:len(o.columns)]), columnar.DecodeKey(results, cols[len(o.columns):]))
}

// reportFailed sends an entry with a failed result to the error port.
func (o *over) reportFailed(e *overEntry, results []byte, cause error, out operators.Output) error {
	cols := verb.NewBuffers(o.output.Columns)
	if err := o.decode(e.values(), results, e.id, cols); err != nil {
		return err
	}
	if o.skipsIDs {
		cols[len(cols)-1].AppendInt64(int64(table.RowHash(e.values())))
	}
	b := &columnar.Batch{Schema: o.output, Cols: arraysOf(cols), Rows: 1}
	out.RowError(b, 0, failedResult(b, 0, nil, cause))
	return nil
}

// StrayRetraction implements operator.Retractor.
func (o *over) StrayRetraction() bool { return o.loaded.StrayRetraction() }

// ForgetGroups implements operator.Forgetter.
func (o *over) ForgetGroups(pass *operator.ForgetPass) error {
	o.nearby.forgetWhile(func() bool { return true })
	return table.ForgetGroups(pass, o.rows)
}
