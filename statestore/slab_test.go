package statestore

import (
	"encoding/binary"
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// TestSlabsStayWithinBudget: a window of three million keys took 330 MiB at a budget of 64. After each
// eviction its rows grew back by copies, whose memory the budget did not know.
func TestSlabsStayWithinBudget(t *testing.T) {
	const limit, epochs, epochRows = 4 << 20, 50, 2000
	budget := NewBudget(limit)
	s := openWithin(t, vfstest.NewMem(), budget)
	defer s.Close()
	task := restoreTask(t, s, []int32{0}, &changelog{})
	family, err := task.View("op").Paged(0, Layout{Words: 8})
	must(t, err)
	for window := range int64(2) { // the first must leave its memory to the second
		allocated := 0
		for epoch := range epochs {
			table := family.At(window)
			for i := range epochRows {
				key, before := binary.BigEndian.AppendUint64(nil, uint64(epoch*epochRows+i)), cap(table.rows)
				if _, err := table.upsertKey(0, key, xxh3.Hash(key)); err != nil {
					t.Fatal(err)
				}
				if cap(table.rows) != before {
					allocated += 8 * cap(table.rows)
				}
			}
			task.Commit()
			must(t, task.Evict())
			held, known := heldBytes(task), budget.used[cached].Load()+budget.used[slack].Load()
			if held != known || held > limit+limit/4 {
				t.Fatalf("window %d, epoch %d: the tables hold %d bytes, and the budget of %d knows of %d", window, epoch, held, limit, known)
			}
		}
		if window == 0 && (family.Evictions() < 3 || allocated > 3*limit) {
			t.Errorf("the slab took %d bytes in all, over %d evictions", allocated, family.Evictions())
		}
	}
	family.Drop(0)
	family.Drop(1)
	task.Commit()
	if task.dropSpares(); budget.freeBytes() != budget.tableBytes() {
		t.Errorf("without tables, %.0f bytes are free", budget.freeBytes())
	}
}

// heldBytes returns the capacity of a task's tables.
func heldBytes(task *Task) (bytes int64) {
	task.eachTable(func(t *Table) {
		bytes += int64(8*(cap(t.rows)+cap(t.undo)+cap(t.images)+cap(t.idx.entries)) + 4*cap(t.free) + t.arena.size)
	})
	return bytes
}

func TestCollectsOnlyAtTheLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1 << 40))
	for bytes, want := range map[int]uint32{1 << 30: 0, 1 << 39: 0, 1 << 40: 1} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		collectFor(bytes)
		if runtime.ReadMemStats(&after); after.NumForcedGC-before.NumForcedGC != want {
			t.Errorf("%d bytes cause %d collections, want %d", bytes, after.NumForcedGC-before.NumForcedGC, want)
		}
	}
}
