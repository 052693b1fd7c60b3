package statestore

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// TestPageReadsOnlyItsOwnBlocks: the refresh of a large table took quadratic time, because each page read past
// all following keys that were both on disk and in memory.
func TestPageReadsOnlyItsOwnBlocks(t *testing.T) {
	s := openWithin(t, vfstest.NewMem(), NewBudget(64<<20))
	task := restoreTask(t, s, []int32{0}, &changelog{})
	v := task.View("a")
	fill := func(keys int) {
		for i := range keys {
			must(t, v.Put(0, 0, fmt.Appendf(nil, "%05d", i), make([]byte, 200)))
		}
		task.Commit()
	}
	fill(10_001)
	table := v.families()[0].At(0)
	must(t, task.evict([]*Table{table}, 0), database(s).Flush())
	must(t, database(s).Compact(t.Context(), []byte{0}, []byte{0xff}, false)) // so that no compaction reads meanwhile
	fill(10_000)
	blocksFor := func(rows int) int64 {
		before := database(s).Metrics().BlockCache
		var c Cursor
		for c.Open(table, Span{Limit: rows}); c.Next(); {
			rows -= len(c.Slots)
		}
		if rows != 0 || c.Err() != nil {
			t.Fatalf("%d rows are missing: %v", rows, c.Err())
		}
		after := database(s).Metrics().BlockCache
		return after.Hits + after.Misses - before.Hits - before.Misses
	}
	if all, few := blocksFor(10_001), blocksFor(10); few*10 > all {
		t.Errorf("ten rows take %d blocks, and all rows %d", few, all)
	}
	must(t, s.Close())
}
