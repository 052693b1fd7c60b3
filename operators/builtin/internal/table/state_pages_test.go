package table

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/statestore"
)

func TestPagesOfSpilledTable(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	budget := statestore.NewBudget(64 << 20)
	store, err := statestore.Open(statestore.Options{
		FS: vfstest.NewMem(), Dir: "/state", Identity: statestore.Identity{Partitions: 4}, Budget: budget, Logger: slog.New(slog.DiscardHandler),
	})
	must(err)
	defer store.Close()
	task, err := store.Task([]int32{1, 3})
	must(err)
	defer task.Release()
	must(task.Load())
	family, err := task.View("a").Paged(0, statestore.Layout{Words: 1})
	must(err)
	put := func(partition int32, key string) {
		keys := statestore.Keys{Off: []int32{0, int32(len(key))}, Data: []byte(key), Hash: []uint64{xxh3.HashString(key)}, Partition: []int32{partition}}
		must(family.At(0).Upsert(&keys, []int32{0}, make([]statestore.Slot, 1)))
		task.Commit()
	}
	put(3, "a")
	put(1, "b")
	put(3, "c")
	task.Commit()
	budget.SetShare(1)
	must(task.Evict())
	put(3, "c")
	put(1, "d")
	if !family.At(0).Partial() {
		t.Fatal("no row is on disk")
	}
	expect := func(span statestore.Span, want ...string) {
		t.Helper()
		var got []string
		must(EachPage(family.At(0), span, func(page *statestore.Table, slots []statestore.Slot) error {
			for _, s := range slots {
				got = append(got, fmt.Sprintf("%d/%s", page.Partition(s), page.Key(nil, s)))
			}
			return nil
		}))
		if !slices.Equal(got, want) {
			t.Errorf("%+v has the rows %v, want %v", span, got, want)
		}
	}
	expect(AllKeys, "1/b", "1/d", "3/a", "3/c") // not merged, which is slower
	expect(statestore.Span{Partition: statestore.AllPartitions, From: []byte("a")}, "3/a", "1/b", "3/c", "1/d")
}
