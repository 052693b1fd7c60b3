package builtin

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/statestore"
)

const (
	rigSchema     = "k: int64, id: int64, v: int64"
	rigPartitions = 4
	rigUnlimited  = 1 << 30
)

// tableRig runs one instance of an operator on rows of rigSchema. Unlike operatortest it leaves epochs
// and the budget to the test, and can send snapshots and updates that omit a value.
type tableRig struct {
	t      *testing.T
	schema *columnar.Schema
	plan   *operators.Plan
	budget *statestore.Budget
	store  *statestore.Store
	task   *statestore.Task
	op     operators.Operator

	out     rigOutput
	split   int32 // of the next batches
	offset  int64
	steps   int   // calls that were unfinished
	written int   // bytes of changelog in the last epoch
	peak    int64 // the most memory at the end of an epoch
}

type rigRow struct {
	k, id, v, at int64
	back, omitsV bool
}

func newTableRig(t *testing.T, c operatortest.Case, budget int64) *tableRig {
	r := &tableRig{t: t, schema: operatortest.Schema(t, rigSchema), budget: statestore.NewBudget(budget), out: rigOutput{}}
	if c.Schema = r.schema; c.Tables != nil {
		c.Schema, c.Schemas = nil, []*columnar.Schema{r.schema, r.schema}
	}
	r.plan = c.Plan(t)
	store, err := statestore.Open(statestore.Options{FS: vfs.Memory(), Dir: "/state", Logger: slog.New(slog.DiscardHandler), Budget: r.budget,
		Identity: statestore.Identity{Pipeline: "test", Partitions: rigPartitions}})
	r.must(err)
	r.store = store
	r.task, err = store.Task([]int32{0, 1, 2, 3})
	r.must(err)
	t.Cleanup(func() {
		r.must(r.op.Close())
		r.task.Release()
		r.must(store.Close())
	})
	r.open()
	return r
}

func (r *tableRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// open replaces the instance with a new one.
func (r *tableRig) open() {
	if r.op != nil {
		r.must(r.op.Close())
		r.task.Abort()
	}
	var err error
	r.op, err = r.plan.New()
	r.must(err)
	r.must(r.op.Open(&operators.Context{State: r.task.View("op")}))
	if l, ok := r.op.(operator.TableLoader); ok {
		r.must(l.TableLoaded(r.out))
	}
}

// send processes a batch. reading is the number of its snapshot, or 0.
func (r *tableRig) send(input int, reading int64, rows []rigRow) {
	r.t.Helper()
	r.must(r.trySend(input, reading, rows))
}

func (r *tableRig) trySend(input int, reading int64, rows []rigRow) error {
	if len(rows) == 0 {
		return nil
	}
	b := &columnar.Batch{Schema: r.schema, Rows: len(rows), Keys: &columnar.Keys{}, Pos: &columnar.Positions{Partition: r.split, Reading: reading}}
	var cols [3][]int64
	for i, row := range rows {
		r.offset++
		cols[0], cols[1], cols[2] = append(cols[0], row.k), append(cols[1], row.id), append(cols[2], row.v)
		b.EventTime, b.Back, b.Pos.Offset = append(b.EventTime, row.at), append(b.Back, row.back), append(b.Pos.Offset, r.offset)
		if row.omitsV {
			b.Unchanged = append(b.Unchanged, columnar.Cell{Row: int32(i), Column: 2})
		}
	}
	for _, col := range cols {
		b.Cols = append(b.Cols, columnar.Integers(columnar.Type{Kind: columnar.Int64}, col))
	}
	var key []int
	for _, name := range r.plan.Key[input] {
		key = append(key, r.schema.Index(name))
	}
	new(columnar.KeyEncoder).Encode(b, key, rigPartitions, b.Keys)
	return r.op.Process(input, b, r.out)
}

// advance passes on the watermarks of the table and of all inputs, in as many epochs as that takes.
func (r *tableRig) advance(table, all int64) {
	if w, ok := r.op.(operator.TableWatcher); ok {
		r.finish(func() error { return w.TableWatermark(table, r.out) })
	}
	r.finish(func() error { return r.op.Watermark(all, r.out) })
}

func (r *tableRig) finish(call func() error) {
	err := call()
	for ; errors.Is(err, operators.ErrUnfinished); err = call() {
		r.steps++
		r.commit()
		if r.steps%100 == 0 { // as a checkpoint does; until then, Pebble sorts all deleted ranges again after each new one
			r.must(r.store.Flush())
		}
	}
	r.must(err)
}

// commit ends the epoch, and as many more as the operator needs to emit its results.
func (r *tableRig) commit() {
	for unfinished := true; unfinished; {
		err := r.op.(operators.EpochFlusher).FlushEpoch(r.out)
		if unfinished = errors.Is(err, operators.ErrUnfinished); !unfinished {
			r.must(err)
		}
		r.peak = max(r.peak, r.used())
		r.written = 0
		r.must(r.task.Changes(func(_ int32, key, value []byte) error {
			r.written += len(key) + len(value)
			return nil
		}))
		r.task.Commit()
		r.must(r.task.Evict())
	}
}

func (r *tableRig) used() int64 {
	used, _ := r.budget.MemoryBytes()
	return used
}

func (r *tableRig) scan() rigOutput {
	rows := rigOutput{}
	r.must(r.op.(operators.TableScanner).ScanTable(rows))
	return rows
}

// rigOutput counts rows by their text. A retraction counts as -1.
type rigOutput map[string]int

func (o rigOutput) Emit(b *columnar.Batch) error {
	for i := range b.Selected() {
		text := rigText(b, i)
		if b.Back != nil && b.Back[i] {
			o[text]--
		} else {
			o[text]++
		}
		if o[text] == 0 {
			delete(o, text)
		}
	}
	return nil
}

func (o rigOutput) EmitTo(string, *columnar.Batch) error { return errors.New("no port is expected") }

func (o rigOutput) RowError(b *columnar.Batch, row int32, cause error) {
	o["error: "+rigText(b, row)+cause.Error()]++
}

func rigText(b *columnar.Batch, row int32) string {
	var text []byte
	for _, col := range b.Cols {
		if f, ok := col.(*array.Float64); ok && f.IsValid(int(row)) {
			text = fmt.Append(text, f.Value(int(row)), " ")
		} else {
			text = append(append(text, col.ValueStr(int(row))...), ' ')
		}
	}
	return string(text)
}
