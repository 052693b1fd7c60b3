package statestore

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// TestSortAgainstComparison sorts keys that share prefixes of any length, end in zeros, and occur in
// several partitions.
func TestSortAgainstComparison(t *testing.T) {
	type entry struct {
		key       string
		partition int32
	}
	rng := newRand(t)
	s := openStore(t, vfstest.NewMem())
	defer s.Close()
	task := restoreTask(t, s, []int32{0, 1, 2}, &changelog{})
	ts, err := task.View("op").Tables(0, Layout{Words: 1})
	if err != nil {
		t.Fatal(err)
	}
	var sorter Sorter
	for range testseed.Size(60, 2000) {
		table, letters, prefix := ts.At(0), []string{"\x00", "\x00\x01", "\x00a\xff", "0123456789"}[rng.IntN(4)], strings.Repeat("p", rng.IntN(24))
		for n, longest := rng.IntN(1<<rng.IntN(11)), 1+rng.IntN(24); n > 0; n-- {
			key := []byte(prefix)
			for range rng.IntN(longest) {
				key = append(key, letters[rng.IntN(len(letters))])
			}
			if _, err := table.upsertKey(rng.Int32N(3), key, xxh3.Hash(key)); err != nil {
				t.Fatal(err)
			}
		}
		task.Commit()
		entries := func(slots []Slot) (all []entry) {
			for _, slot := range slots {
				all = append(all, entry{string(table.Key(nil, slot)), table.Partition(slot)})
			}
			return all
		}
		want := entries(table.Slots(nil))
		slices.SortFunc(want, func(a, b entry) int { return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.partition, b.partition)) })
		if got := entries(sorter.Sort(table)); !slices.Equal(got, want) {
			t.Fatalf("by key:\n%#v\nwant\n%#v", got, want)
		}
		slices.SortStableFunc(want, func(a, b entry) int { return cmp.Compare(a.partition, b.partition) })
		if got := entries(sortDirty(table)); !slices.Equal(got, want) {
			t.Fatalf("by partition:\n%#v\nwant\n%#v", got, want)
		}
		ts.Drop(0)
		task.Commit()
	}
}
