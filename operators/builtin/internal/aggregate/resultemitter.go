package aggregate

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// resultEmitter turns the rows of a window's table into result rows. It owns the memory of
// the batches that it emits.
type resultEmitter struct {
	schema  *columnar.Schema
	keys    int // number of leading key columns
	windows window.Assigner
	cols    []*columnar.Buffer
	arrs    []arrow.Array
	times   []int64
	sorter  statestore.Sorter
	key     []byte
	errs    []verb.Failure

	traces   *table.Traces   // filled by the aggregate operator
	contexts columnar.Traces // of the batch
}

func newResultEmitter(output *columnar.Schema, keys int, w window.Assigner, traces *table.Traces) resultEmitter {
	return resultEmitter{schema: output, keys: keys, windows: w, traces: traces, cols: verb.NewBuffers(output.Columns), arrs: make([]arrow.Array, len(output.Columns))}
}

// emit sends the results of a window in the order of the key's bytes. Call it once per window.
func (c *resultEmitter) emit(t *statestore.Table, label int64, accs []aggfunc.Accumulator, out operators.Output) error {
	start, end := c.windows.Bounds(label)
	if err := c.emitSlots(t, label, c.sorter.Sort(t), func(statestore.Slot) (int64, int64) { return start, end }, accs, out); err != nil {
		return err
	}
	defer c.traces.Drop(label)
	if !c.traces.Has(label) {
		return nil
	}
	next := c.windows.Next(label)
	since, _ := c.windows.Bounds(next)
	return c.traces.Carry(label, next, since) // some rows may be in the next window too
}

// emitSlots sends the results of some keys, each with the bounds of its window.
func (c *resultEmitter) emitSlots(t *statestore.Table, label int64, slots []statestore.Slot, bounds func(statestore.Slot) (start, end int64), accs []aggfunc.Accumulator, out operators.Output) error {
	for len(slots) > 0 {
		n := min(len(slots), verb.ResultBatch)
		if c.contexts.Reset(); c.traces.Has(label) {
			for i, s := range slots[:n] {
				c.contexts.Add(i, c.traces.Of(label, t, s))
			}
		}
		if err := c.emitBatch(t, slots[:n], bounds, accs, out); err != nil {
			return err
		}
		slots = slots[n:]
	}
	return nil
}

func (c *resultEmitter) emitBatch(t *statestore.Table, slots []statestore.Slot, bounds func(statestore.Slot) (start, end int64), accs []aggfunc.Accumulator, out operators.Output) error {
	for i, col := range c.schema.Columns {
		c.cols[i].Reset(col.Type)
	}
	c.times = c.times[:0]
	c.errs = c.errs[:0]
	key, start, rest := c.cols[:c.keys], c.cols[c.keys], c.cols[c.keys+1:]
	for _, s := range slots {
		c.key = t.Key(c.key[:0], s)
		if err := columnar.DecodeKey(c.key, key); err != nil {
			return fmt.Errorf("aggregate: the key %x of a window: %w", c.key, err)
		}
		from, end := bounds(s)
		start.AppendInt64(from)
		rest[0].AppendInt64(end)
		c.times = append(c.times, end-1)
	}
	for i := range rest[1:] {
		accs[i].Emit(t, slots, rest[1+i], func(j int, cause error) {
			c.errs = append(c.errs, verb.Failure{Row: int32(j), Cause: fmt.Errorf("%s: %w", c.schema.Columns[c.keys+2+i].Name, cause)})
		})
	}
	for i, col := range c.cols {
		c.arrs[i] = col.Array()
	}
	b := &columnar.Batch{Schema: c.schema, Cols: c.arrs, Rows: len(slots), EventTime: c.times, Traces: c.contexts.OrNil()}
	return verb.EmitValid(b, c.errs, out)
}
