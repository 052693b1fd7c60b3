package held

import (
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/statestore"
)

const testPartitions = 4

// row is a row of a fixture. Its offset is its id.
type row struct{ key, id, at int64 }

// fixture is the state of some tasks, which a restart restores from their changelog.
type fixture struct {
	*testing.T
	schema    *columnar.Schema
	store     *statestore.Store
	tasks     []*statestore.Task
	changelog [testPartitions][][2][]byte
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{T: t, schema: operatortest.Schema(t, "key: int64, id: int64")}
	var err error
	f.store, err = statestore.Open(statestore.Options{FS: vfs.Memory(), Dir: "/state", Logger: slog.New(slog.DiscardHandler),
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
	for _, task := range f.tasks {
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
		for _, p := range partitions {
			for _, record := range f.changelog[p] {
				f.must(task.Restore(p, record[0], record[1]))
			}
		}
		f.tasks, views = append(f.tasks, task), append(views, task.View("held"))
	}
	return views
}

func (f *fixture) commit() {
	for _, task := range f.tasks {
		f.must(task.Changes(func(p int32, key, value []byte) error {
			f.changelog[p] = append(f.changelog[p], [2][]byte{slices.Clone(key), slices.Clone(value)})
			return nil
		}))
		task.Commit()
	}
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
