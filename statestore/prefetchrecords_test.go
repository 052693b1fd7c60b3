package statestore

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/vfs/vfstest"
)

func TestPrefetchRecordsChangesNothing(t *testing.T) {
	s := openStore(t, vfstest.NewMem())
	defer s.Close()
	task := restoreTask(t, s, []int32{0}, &changelog{})
	key := func(operator string, space uint8, ns int64, n int) []byte {
		return fmt.Append(appendNamespace(appendFamilyPrefix(nil, operator, space), ns), n)
	}
	for n := range largeIndex {
		if err := task.Restore(0, key("op", 5, 0, n), []byte{valueVersion}); err != nil {
			t.Fatal(err)
		}
	}
	keys := [][]byte{nil, {9}, key("other", 5, 0, 1), key("op", 6, 0, 1), key("op", 5, 1, 1)}
	for n := range 2 * PrefetchRows {
		keys = append(keys, key("op", 5, 0, n))
	}
	before := task.Stats()
	task.PrefetchRecords(keys)
	if after := task.Stats(); after != before || len(task.views) != 1 {
		t.Errorf("the task had %+v and one operator, and now has %+v and %d", before, after, len(task.views))
	}
	if task.prefetched == 0 {
		t.Error("no entry of the index was loaded")
	}
}
