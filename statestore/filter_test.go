package statestore

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/internal/testkit/testseed"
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

// Behind millions of old windows, every key of a new window was looked for on disk.
func TestKeysWithANewStartAreNotRead(t *testing.T) {
	const keys = 200
	s := openWithin(t, vfstest.NewMem(), NewBudget(4<<20))
	defer s.Close()
	task := restoreTask(t, s, []int32{0}, &changelog{})
	family, err := task.View("a").Paged(0, Layout{Words: 1})
	must(t, err)
	counts := map[uint64]uint64{}
	count := func(window uint64) (misses int64) {
		k, sel, slots := Keys{Off: []int32{0}}, []int32{}, make([]Slot, keys)
		for i := range int32(keys) {
			k.Data = fmt.Append(binary.BigEndian.AppendUint64(k.Data, window), i)
			k.Hash = append(k.Hash, xxh3.Hash(k.Data[k.Off[i]:]))
			k.Off, k.Partition = append(k.Off, int32(len(k.Data))), append(k.Partition, 0)
			sel = append(sel, i)
		}
		table, before := family.At(0), task.Stats().Misses
		must(t, table.Upsert(&k, sel, slots))
		counts[window]++
		for _, slot := range slots {
			if table.Words()[slot]++; table.Words()[slot] != counts[window] {
				t.Fatalf("window %d has the count %d, want %d", window, table.Words()[slot], counts[window])
			}
		}
		task.Commit()
		return task.Stats().Misses - before
	}
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range 300 {
		window := rng.Uint64N(100)
		isNew := counts[window] == 0
		if misses := count(window); isNew && misses > startRepeats {
			t.Fatalf("the new window %d has %d misses", window, misses)
		}
		if rng.IntN(4) == 0 {
			must(t, task.evict([]*Table{family.At(0)}, uint32(rng.IntN(4))))
			family.At(0).dropFilter() // as when it outgrows the budget
		}
	}
}
