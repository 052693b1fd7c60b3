package aggregate

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/held"
	"github.com/millrace/millrace/statestore"
)

// trailing runs an aggregate with trailing windows. State space 0 holds rows waiting for
// the watermark, space 1 the history of emitted rows.
type trailing struct {
	verb.NoHooks
	waiting, output *columnar.Schema
	key             []int
	args            []int // by program: its column in waiting
	eval            *verb.Evaluator
	window          window.Trailing
	pruner          *verb.Pruner
	rows            *held.Rows
	past            trail

	cols   []arrow.Array
	values []arrow.Array
	added  []*columnar.Buffer // the computed columns
	slot   [1]statestore.Slot
}

func newTrailing(waiting, output *columnar.Schema, key, args []int, eval *verb.Evaluator, w window.Trailing, c *computation) *trailing {
	return &trailing{waiting: waiting, output: output, key: key, args: args, eval: eval, window: w, past: newTrail(w, c), added: verb.NewBuffers(c.columns)}
}

func (t *trailing) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("aggregate: opened without state")
	}
	var own []string
	for _, c := range append(slices.Clone(t.key), t.args...) {
		own = append(own, t.waiting.Columns[c].Name)
	}
	if t.pruner, err = verb.NewPruner(t.waiting, ctx.WantedOf(0), own); err != nil {
		return err
	}
	if t.rows, err = held.Open(ctx.State, 0, t.pruner.Held, t.pruner.Columns(t.key)); err != nil {
		return err
	}
	return t.past.open(ctx.State, 1)
}

func (t *trailing) Process(_ int, b *columnar.Batch, out operators.Output) error {
	computed, sel, err := t.eval.Run(b, out)
	if err != nil || len(sel) == 0 {
		return err
	}
	b = b.Select(sel)
	t.cols = append(append(t.cols[:0], b.Cols...), computed...)
	b.Cols = t.cols
	return t.rows.Add(t.pruner.Prune(b))
}

func (t *trailing) Watermark(now int64, out operators.Output) error {
	now = verb.Cutoff(now, t.window.Lateness)
	if err := t.rows.Release(now, func(b *columnar.Batch) error { return t.emit(b, out) }); err != nil {
		return err
	}
	return t.past.evict(now)
}

// emit sends a sorted batch downstream, each row with the results of its window.
func (t *trailing) emit(b *columnar.Batch, out operators.Output) error {
	b = t.pruner.Expand(b)
	t.values = t.values[:0]
	for _, c := range t.args {
		t.values = append(t.values, b.Cols[c])
	}
	for _, c := range t.added {
		c.Reset(c.Type)
	}
	inputs := len(t.output.Columns) - len(t.added)
	row, column, errs := int32(0), 0, []verb.Failure(nil)
	fail := func(_ int, cause error) {
		errs = append(errs, verb.Failure{Row: row, Cause: fmt.Errorf("%s: %w", t.output.Columns[inputs+column].Name, cause)})
	}
	err := t.past.process(b, t.values, func(i int32, window statestore.Slot) {
		row, t.slot[0] = i, window
		for c, acc := range t.past.states.accs {
			column = c
			acc.Emit(t.past.states.table, t.slot[:], t.added[c], fail)
		}
	})
	if err != nil {
		return err
	}
	t.cols = append(t.cols[:0], b.Cols[:inputs]...)
	for _, c := range t.added {
		t.cols = append(t.cols, c.Array())
	}
	result := &columnar.Batch{Schema: t.output, Cols: t.cols, Rows: b.Rows, EventTime: b.EventTime, Pos: b.Pos, Traces: b.Traces}
	return verb.EmitWhole(result, func(column int) bool { return column < inputs && t.pruner.Lacking(column, t.cols[column]) }, out, errs...)
}

// FlushEpoch implements operators.EpochFlusher.
func (t *trailing) FlushEpoch(operators.Output) error {
	return errors.Join(t.rows.Flush(), t.past.flush())
}

func (t *trailing) Close() error {
	t.past.discard()
	return nil
}
