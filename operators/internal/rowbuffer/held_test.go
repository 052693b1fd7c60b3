package rowbuffer

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/statestore"
)

const (
	testPartitions = 4
	ample          = 1 << 30 // a budget under which nothing spills
)

// row is a row of a fixture. Its offset is its id.
type row struct{ key, id, at int64 }

// fixture is the state of some tasks, which a restart restores from their checkpoint.
type fixture struct {
	*testing.T
	schema   *columnar.Schema
	store    *statestore.Store
	budget   *statestore.Budget
	padding  []byte // the trace context of every row
	peak     int64  // the most memory that was in use at the end of an epoch
	resident int64  // and at the start of one
	tasks    []*statestore.Task
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{T: t, schema: operatortest.Schema(t, "key: int64, id: int64"), budget: statestore.NewBudget(ample)}
	var err error
	f.store, err = statestore.Open(statestore.Options{FS: vfs.Memory(), Dir: "/state", Budget: f.budget, Logger: slog.New(slog.DiscardHandler),
		Identity: statestore.Identity{Pipeline: "test", Partitions: testPartitions}})
	f.must(err)
	t.Cleanup(func() {
		f.restart(0)
		f.must(f.store.Close())
	})
	return f
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// restart replaces the tasks by n others, and returns their views.
func (f *fixture) restart(n int32) (views []*statestore.View) {
	at := map[int32]statestore.Position{}
	for p := range int32(testPartitions) {
		at[p] = statestore.Position{Time: time.Unix(0, 0)}
	}
	for _, task := range f.tasks {
		task.Abort()
		f.must(task.Checkpoint(at))
		task.Release()
	}
	f.tasks = nil
	for i := range n {
		var partitions []int32
		for p := i; p < testPartitions; p += n {
			partitions = append(partitions, p)
		}
		task, err := f.store.Task(partitions)
		f.must(err)
		f.must(task.Load())
		f.tasks, views = append(f.tasks, task), append(views, task.View("held"))
	}
	return views
}

func (f *fixture) commit() {
	used, _ := f.budget.MemoryBytes()
	f.peak = max(f.peak, used)
	for _, task := range f.tasks {
		f.must(task.Changes(func(int32, []byte, []byte) error { return nil }))
		task.Commit()
		f.must(task.Evict())
	}
	used, _ = f.budget.MemoryBytes()
	f.resident = max(f.resident, used)
}

// changeBudget now and then switches between no memory and plenty. One seed in three has plenty throughout.
func (f *fixture) changeBudget(seed uint64, rng *rand.Rand) {
	if seed%3 > 0 && rng.IntN(8) == 0 {
		f.budget.SetLimit(ample * rng.Int64N(2))
	}
}

// unfinished reports whether a step has left work.
func (f *fixture) unfinished(err error) bool {
	f.Helper()
	if errors.Is(err, operators.ErrUnfinished) {
		return true
	}
	f.must(err)
	return false
}

// endEpoch flushes the tasks' buffers and commits.
func endEpoch[T interface{ Flush() error }](f *fixture, tasks ...T) {
	for _, task := range tasks {
		f.must(task.Flush())
	}
	f.commit()
}

// rowsOf returns the rows of a dense batch.
func rowsOf(b *columnar.Batch) (rows []row) {
	for i, at := range b.EventTime {
		rows = append(rows, row{columnar.Int64s(b.Cols[0])[i], columnar.Int64s(b.Cols[1])[i], at})
	}
	return rows
}

// batch returns those of the rows that belong to a task.
func (f *fixture) batch(task int, rows []row) *columnar.Batch {
	var keys, ids, times []int64
	for _, r := range rows {
		keys, ids, times = append(keys, r.key), append(ids, r.id), append(times, r.at)
	}
	typ := f.schema.Columns[0].Type
	b := &columnar.Batch{Schema: f.schema, Cols: []arrow.Array{columnar.Integers(typ, keys), columnar.Integers(typ, ids)}, Rows: len(rows),
		EventTime: times, Keys: &columnar.Keys{}, Pos: &columnar.Positions{Source: "in", Offset: ids}}
	if f.padding != nil {
		b.Traces = &columnar.Traces{}
		for i := range rows {
			b.Traces.Add(i, f.padding)
		}
	}
	new(columnar.KeyEncoder).Encode(b, []int{0}, testPartitions, b.Keys)
	b.Sel = slices.DeleteFunc(slices.Collect(b.Selected()), func(i int32) bool { return int(b.Keys.Partition[i])%len(f.tasks) != task })
	return b
}

// randomRows returns a burst, a quiet stretch or a descending run from a time on, with ids from id on.
func randomRows(rng *rand.Rand, from, id int64) []row {
	step := []int64{0, 1000, second, 40 * second, -second, 100 * 365 * 24 * 3600 * second}[rng.IntN(6)]
	rows := make([]row, 1+rng.IntN(60))
	at := from + rng.Int64N(100*second) + max(0, -step)*int64(len(rows))
	for i := range rows {
		rows[i] = row{key: rng.Int64N(6), id: id + int64(i), at: at + step*int64(i)}
	}
	return rows
}

// steadyRows returns n rows of one key.
func steadyRows(n int, step int64) []row {
	rows := make([]row, n)
	for i := range rows {
		rows[i] = row{id: int64(i), at: int64(i) * step}
	}
	return rows
}
