package statestore

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/vfs/vfstest"
)

func TestPrefixFilter(t *testing.T) {
	const prefixes, perPrefix = 2000, 3
	for _, from := range []int{0, prefixes / 2} { // the second has evicted keys before, as a restore does
		s := openWithin(t, vfstest.NewMem(), NewBudget(4<<20))
		task := restoreTask(t, s, []int32{0}, &changelog{})
		v := task.View("a")
		must(t, v.Put(0, 0, []byte("first"), []byte("value")))
		family := v.families()[0]
		for p := range prefixes {
			if p == from {
				family.FilterPrefixes(func(key []byte) []byte { return key[:5] })
			}
			for i := range perPrefix {
				must(t, v.Put(0, 0, fmt.Appendf(nil, "%05d%d", p, i), []byte("value")))
			}
			if task.Commit(); p%500 == 499 {
				must(t, task.evict([]*Table{family.At(0)}, 0))
			}
		}
		spared := 0
		for p := range 2 * prefixes {
			span, rows := Prefixed(0, fmt.Appendf(nil, "%05d", p)), 0
			if span.Prefix = span.From; family.At(0).excludesPrefix(span) {
				spared++
			}
			var c Cursor
			for c.Open(family.At(0), span); c.Next(); {
				rows += len(c.Slots)
			}
			if want := perPrefix * (1 - p/prefixes); rows != want || c.Err() != nil {
				t.Fatalf("filtered from %d: prefix %d has %d rows, want %d: %v", from, p, rows, want, c.Err())
			}
		}
		if from == 0 && spared < prefixes*9/10 {
			t.Errorf("the filter knows only %d of %d new prefixes", spared, prefixes)
		}
		must(t, s.Close())
	}
}
