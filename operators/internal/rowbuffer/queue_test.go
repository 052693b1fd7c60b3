package rowbuffer

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/statestore"
)

// TestQueue opens a Queue twice over rows that a Rows has stored, as the lookups of 01e7e26 did.
func TestQueue(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	store, err := statestore.Open(statestore.Options{FS: vfs.Memory(), Dir: "/state", Logger: slog.New(slog.DiscardHandler),
		Identity: statestore.Identity{Pipeline: "test", Partitions: 1}})
	must(err)
	defer store.Close()
	task, err := store.Task([]int32{0})
	must(err)
	defer task.Release()
	must(task.Load())
	view, schema, key := task.View("join"), operatortest.Schema(t, "n: int64"), []int{0}
	batch := func(before []int64, times ...int64) *columnar.Batch {
		b := &columnar.Batch{Schema: schema, Cols: []arrow.Array{columnar.Integers(schema.Columns[0].Type, times)}, Rows: len(times),
			EventTime: times, Before: before, Keys: &columnar.Keys{}, Pos: &columnar.Positions{Source: "clicks", Partition: 2, Offset: times}}
		new(columnar.KeyEncoder).Encode(b, key, 1, b.Keys)
		return b
	}

	rows, err := Open(view, 0, schema, key)
	must(err)
	must(rows.Add(batch(nil, 9*second, 8)))
	must(rows.Flush())
	q, err := OpenQueue(view, 0, schema, key, true)
	must(err)
	must(q.Add(batch([]int64{1, 7}, 7, 3)))
	must(q.Flush())
	q, err = OpenQueue(view, 0, schema, key, true)
	must(err)
	must(q.Add(batch(nil, 2)))

	var got []string
	must(q.Drain(func(b *columnar.Batch) error {
		for i := range b.Selected() {
			row := fmt.Sprintf("%s at %d from %d:%d", b.Cols[0].ValueStr(int(i)), b.EventTime[i], b.Pos.Origins().At(i).Partition(), b.Pos.Offset[i])
			if b.Before != nil && b.Before[i] != columnar.MinTime {
				row += fmt.Sprint(" after ", b.Before[i])
			}
			got = append(got, row)
		}
		return nil
	}))
	want := []string{"8 at 8 from 2:8", "9000000 at 9000000 from 2:9000000", "7 at 7 from 2:7 after 1", "3 at 3 from 2:3 after 7", "2 at 2 from 2:2"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
