package aggregate

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// resultEmitter turns the groups of a window into result rows. It owns the memory of the batches that it emits. A batch
// can hold several windows, since the windows of a sparse stream have few groups.
type resultEmitter struct {
	schema  *columnar.Schema
	keys    int  // number of leading key columns
	final   bool // the results are rows of a table, and end with finalColumn
	windows window.Assigner
	cols    []*columnar.Buffer
	arrs    []arrow.Array
	times   []int64
	key     []byte
	errs    []verb.Failure

	traces   *table.Traces   // filled by the aggregate operator
	contexts columnar.Traces // the trace contexts of the queued results
}

func newResultEmitter(output *columnar.Schema, keys int, w window.Assigner, traces *table.Traces) resultEmitter {
	return resultEmitter{schema: output, keys: keys, windows: w, traces: traces, cols: verb.NewBuffers(output.Columns), arrs: make([]arrow.Array, len(output.Columns))}
}

// emit queues the results of some keys of a window.
func (c *resultEmitter) emit(t *statestore.Table, label int64, slots []statestore.Slot, accs []aggfunc.Accumulator, out operators.Output) error {
	start, end := c.windows.Bounds(label)
	if err := c.emitSlots(t, label, slots, func(statestore.Slot) (int64, int64) { return start, end }, accs, out); err != nil {
		return err
	}
	if !c.traces.Has(label) {
		return nil
	}
	next := c.windows.Next(label)
	if since, _ := c.windows.Bounds(next); since < end {
		return c.traces.Carry(label, next, since, t, slots) // some rows may be in the next window too
	}
	return nil
}

// emitSlots queues the results of some keys, each with the bounds of its window.
func (c *resultEmitter) emitSlots(t *statestore.Table, label int64, slots []statestore.Slot, bounds func(statestore.Slot) (start, end int64), accs []aggfunc.Accumulator, out operators.Output) error {
	for len(slots) > 0 {
		n := min(len(slots), verb.ResultBatch-len(c.times), statestore.PrefetchRows)
		if err := c.traces.AddTo(&c.contexts, len(c.times), label, t, slots[:n]); err != nil {
			return err
		}
		if err := c.add(t, slots[:n], bounds, accs); err != nil {
			return err
		}
		slots = slots[n:]
		if c.full() {
			if err := c.flush(out); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *resultEmitter) add(t *statestore.Table, slots []statestore.Slot, bounds func(statestore.Slot) (start, end int64), accs []aggfunc.Accumulator) error {
	key := c.cols[:c.keys]
	start := c.cols[c.keys]
	rest := c.cols[c.keys+1:]
	first := len(c.times)
	t.Prefetch(slots)
	for _, s := range slots {
		c.key = t.Key(c.key[:0], s)
		if err := columnar.DecodeKey(c.key, key); err != nil {
			return fmt.Errorf("aggregate: the key %x of a window: %w", c.key, err)
		}
		from, end := bounds(s)
		start.AppendInt64(from)
		rest[0].AppendInt64(end)
		c.times = append(c.times, end-1)
		if c.final {
			rest[len(rest)-1].AppendBool(true)
		}
	}
	column := c.keys + 2
	fail := func(j int, cause error) {
		c.errs = append(c.errs, verb.Failure{Row: int32(first + j), Cause: fmt.Errorf("%s: %w", c.schema.Columns[column].Name, cause)})
	}
	for i, acc := range accs {
		column = c.keys + 2 + i
		acc.Emit(t, slots, c.cols[column], fail)
	}
	return nil
}

func (c *resultEmitter) full() bool {
	size := 0
	for _, col := range c.cols {
		size += col.Bytes()
	}
	return len(c.times) == verb.ResultBatch || size >= verb.ResultBytes
}

// flush sends the queued results.
func (c *resultEmitter) flush(out operators.Output) error {
	if len(c.times) == 0 {
		return nil
	}
	for i, col := range c.cols {
		c.arrs[i] = col.Array()
	}
	b := &columnar.Batch{Schema: c.schema, Cols: c.arrs, Rows: len(c.times), EventTime: c.times, Traces: c.contexts.OrNil()}
	if c.final {
		b.EventTime = nil
	}
	for i, f := range c.errs {
		c.errs[i].Cause = failedResult(b, f.Row, c.schema.Columns[:c.keys+1], f.Cause)
	}
	err := verb.EmitValid(b, c.errs, out)
	for _, col := range c.cols {
		col.Reset(col.Type)
	}
	c.times, c.errs = c.times[:0], c.errs[:0]
	c.contexts.Reset()
	return err
}
