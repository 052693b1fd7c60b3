package statestore

import (
	"testing"

	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// Rows that were evicted after a checkpoint are on the disk under its position, so its Meta must be theirs.
func TestMetaIsStoredWithEvictedRows(t *testing.T) {
	t.Run("batch", func(t *testing.T) { metaIsStored(t, minFileBytes) })
	t.Run("files", func(t *testing.T) { metaIsStored(t, 0) })
}

func metaIsStored(t *testing.T, minFile int) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	store, err := Open(Options{FS: vfstest.NewMem(), Dir: "/s", Identity: Identity{Pipeline: "p", Partitions: 1}, MemoryBytes: 1 << 20})
	must(err)
	defer store.Close()
	store.minFile = minFile
	task, err := store.Task([]int32{0})
	must(err)
	must(task.Load())
	must(task.Checkpoint(map[int32]Position{0: {Offset: 5, Meta: []byte("old")}}))
	must(task.View("op").Put(0, 0, []byte("k"), []byte("v")))
	must(task.Changes(func(int32, []byte, []byte) error { return nil }))
	task.Commit()
	task.SetMeta(0, []byte("new"))
	var tables []*Table
	task.eachTable(func(table *Table) { tables = append(tables, table) })
	must(task.evict(tables, 0))
	task.Release()

	task, err = store.Task([]int32{0})
	must(err)
	must(task.Load())
	if p, _ := task.Position(0); p.Offset != 5 || string(p.Meta) != "new" {
		t.Errorf("%+v", p)
	}
}
