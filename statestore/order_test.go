package statestore

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// TestOrderAgainstSorting grows and shrinks a table until chunks have split and vanished at all places.
func TestOrderAgainstSorting(t *testing.T) {
	rng := newRand(t)
	s := openStore(t, vfstest.NewMem())
	defer s.Close()
	task := restoreTask(t, s, []int32{0, 1}, &changelog{})
	ts, err := task.View("op").Tables(0, Layout{})
	if err != nil {
		t.Fatal(err)
	}
	group := func() string {
		return []string{"", "a", "a\x00", "a long name of a group ", "\xff"}[rng.IntN(5)] + []string{"", "1", "2", "\xff"}[rng.IntN(4)]
	}
	now, committed := map[string]bool{}, map[string]bool{}
	for range testseed.Size(30, 600) {
		table := ts.At(0)
		for range rng.IntN(400) {
			key := group() + strings.Repeat("\x00", rng.IntN(3)) + fmt.Sprint(rng.IntN(3000))[1:]
			for partition := range 1 + rng.Int32N(2) {
				if _, err := table.upsertKey(partition, []byte(key), xxh3.HashString(key)); err != nil {
					t.Fatal(err)
				}
			}
			now[key] = true
		}
		prefix := group()
		want := slices.DeleteFunc(slices.Sorted(maps.Keys(now)), func(key string) bool { return !strings.HasPrefix(key, prefix) })
		slots := table.Under(0, []byte(prefix), nil)
		if !slices.EqualFunc(slots, want, func(s Slot, key string) bool { return string(table.Key(nil, s)) == key && table.Partition(s) == 0 }) {
			t.Fatalf("%d keys under %q differ from the %d that it has", len(slots), prefix, len(want))
		}
		if last, ok := table.LastUnder(0, []byte(prefix)); ok != (len(want) > 0) || ok && last != slots[len(slots)-1] {
			t.Fatalf("the last key under %q is in slot %d (%v), not the last of %v", prefix, last, ok, slots)
		}
		for i := range len(slots) * (rng.IntN(4) / 3) {
			if err := table.Remove(slots[i]); err != nil {
				t.Fatal(err)
			}
			delete(now, want[i])
		}
		if rng.IntN(6) == 0 {
			task.Abort()
			now = maps.Clone(committed)
		} else {
			task.Commit()
			committed = maps.Clone(now)
		}
		if rng.IntN(8) == 0 {
			table.order = nil // the next scan sorts it again
		}
	}
}

// TestTimersFireInOrder has enough timers for several chunks, and equal ones in two partitions.
func TestTimersFireInOrder(t *testing.T) {
	s := openStore(t, vfstest.NewMem())
	defer s.Close()
	v := restoreTask(t, s, []int32{0, 1}, &changelog{}).View("op")
	const timers = 8 * maxChunk
	for _, n := range newRand(t).Perm(timers) {
		if err := v.SetTimer(int32(n%2), int64(n/2), []byte("key")); err != nil {
			t.Fatal(err)
		}
	}
	for n := range timers + 1 {
		partition, at, _, ok, err := v.PopTimer(timers)
		if err != nil || ok != (n < timers) || ok && int(2*at)+int(partition) != n {
			t.Fatalf("timer %d is at %d in partition %d (%v): %v", n, at, partition, ok, err)
		}
	}
}
