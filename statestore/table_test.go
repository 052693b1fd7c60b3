package statestore

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// TestLargeTable counts a hundred thousand keys of all lengths, through growth, aborts
// and batches that name a key several times, against a map.
func TestLargeTable(t *testing.T) {
	rng := newRand(t)
	s := openStore(t, vfstest.NewMem())
	defer s.Close()
	task := restoreTask(t, s, []int32{0, 1}, &changelog{})
	ts, err := task.View("op").Tables(0, Layout{Words: 2})
	if err != nil {
		t.Fatal(err)
	}
	want, committed := map[string]uint64{}, map[string]uint64{}
	slots := make([]Slot, 4096)
	for round := range testseed.Size(20, 60) {
		var k Keys
		var sel []int32
		k.Off = append(k.Off, 0)
		for i := range int32(4096) {
			n := rng.IntN(100_000)
			key := fmt.Sprintf("%d%s", n, strings.Repeat("x", n%25))
			k.Data = append(k.Data, key...)
			k.Off = append(k.Off, int32(len(k.Data)))
			k.Hash = append(k.Hash, xxh3.HashString(key))
			k.Partition = append(k.Partition, int32(n%2))
			if n%7 > 0 {
				sel = append(sel, i)
				want[key]++
			}
		}
		if err := ts.At(3).Upsert(&k, sel, slots[:len(sel)]); err != nil {
			t.Fatal(err)
		}
		for _, slot := range slots[:len(sel)] {
			ts.At(3).Words()[slot+1]++
		}
		if rng.IntN(5) == 0 {
			task.Abort()
			want = map[string]uint64{}
			for key, n := range committed {
				want[key] = n
			}
		} else if round%3 == 0 {
			task.Commit()
			for key, n := range want {
				committed[key] = n
			}
		}
	}
	table := ts.At(3)
	testFindAll(t, table, want)
	if len(table.idx.entries) < largeIndex {
		t.Fatalf("an index of %d entries is not large", len(table.idx.entries))
	}
	var sorter Sorter
	last, n := "", 0
	for _, slot := range sorter.Sort(table) {
		key := string(table.Key(nil, slot))
		if key <= last {
			t.Fatalf("%q after %q", key, last)
		}
		if last = key; table.Words()[slot+1] != want[key] {
			t.Fatalf("%q counts %d, want %d", key, table.Words()[slot+1], want[key])
		}
		n++
	}
	if n != len(want) || n != table.Len() {
		t.Errorf("%d keys of %d, Len is %d", n, len(want), table.Len())
	}
}

// testFindAll asks a table for the keys that it should have, and for as many that it has not.
func testFindAll(t *testing.T, table *Table, want map[string]uint64) {
	t.Helper()
	k, sel, counts := Keys{Off: []int32{0}}, []int32(nil), []uint64(nil)
	for key, n := range want {
		partition, _ := strconv.Atoi(strings.TrimRight(key, "x"))
		for _, key := range []string{key, key + "?"} {
			k.Data = append(k.Data, key...)
			k.Off, k.Hash, k.Partition = append(k.Off, int32(len(k.Data))), append(k.Hash, xxh3.HashString(key)), append(k.Partition, int32(partition%2))
			sel, counts = append(sel, int32(len(sel))), append(counts, n)
			n = 0
		}
	}
	slots := make([]Slot, len(sel))
	table.FindAll(&k, sel, slots)
	for i, slot := range slots {
		if key := k.Data[k.Off[i]:k.Off[i+1]]; (slot > 0) != (counts[i] > 0) || slot > 0 && table.Words()[slot+1] != counts[i] {
			t.Fatalf("%s has slot %d, and should count %d", key, slot, counts[i])
		}
	}
}

// TestUpsertFrom copies the keys of one table into another that has some of them.
func TestUpsertFrom(t *testing.T) {
	s := openStore(t, vfstest.NewMem())
	defer s.Close()
	ts, err := restoreTask(t, s, []int32{0, 1}, &changelog{}).View("op").Tables(0, Layout{Words: 1})
	if err != nil {
		t.Fatal(err)
	}
	from, into := ts.At(1), ts.At(2)
	for i := range 100 {
		key := []byte(strings.Repeat("k", i%25) + fmt.Sprint(i))
		for _, table := range []*Table{from, into}[:1+i%2] {
			if _, err := table.upsertKey(int32(i%2), key, xxh3.Hash(key)); err != nil {
				t.Fatal(err)
			}
		}
	}
	theirs := from.Slots(nil)
	slots := make([]Slot, len(theirs))
	if err := into.UpsertFrom(from, theirs, slots); err != nil {
		t.Fatal(err)
	}
	if from.Len() != 100 || into.Len() != 100 || len(theirs) != 100 {
		t.Fatalf("%d keys, %d slots, then %d keys; want 100", from.Len(), len(theirs), into.Len())
	}
	scratch := ts.view.Scratch()
	defer scratch.Discard()
	copies, err := scratch.Tables(0, Layout{Words: 1})
	if err != nil {
		t.Fatal(err)
	}
	first, second := copies.At(1), copies.At(2)
	theirs = from.Slots(theirs[:0])
	if err := first.UpsertFrom(from, theirs, slots); err != nil {
		t.Fatal(err)
	}
	for i, slot := range slots {
		first.Words()[slot] = uint64(i)
		if i%3 == 0 {
			if err := first.Remove(slot); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := second.CopyFrom(first); err != nil {
		t.Fatal(err)
	}
	for i := range theirs {
		key := from.Key(nil, theirs[i])
		slot, ok := second.Find(from.Partition(theirs[i]), key)
		if ok != (i%3 > 0) || ok && second.Words()[slot] != uint64(i) {
			t.Fatalf("the copy of %q: %v", key, ok)
		}
	}
	if err := into.UpsertFrom(from, theirs, slots); err != nil {
		t.Fatal(err)
	}
	for i, slot := range slots {
		key := from.Key(nil, theirs[i])
		if got := into.Key(nil, slot); string(got) != string(key) || into.Partition(slot) != from.Partition(theirs[i]) {
			t.Fatalf("%q was copied as %q", key, got)
		}
		if found, ok := into.Find(into.Partition(slot), key); !ok || found != slot {
			t.Fatalf("%q is not found at its slot", key)
		}
	}
}

// TestGrowBlob: a blob keeps its bytes, is padded with zeros, and is rolled back with its
// epoch.
func TestGrowBlob(t *testing.T) {
	s := openStore(t, vfstest.NewMem())
	defer s.Close()
	task := restoreTask(t, s, []int32{0}, &changelog{})
	ts, err := task.View("op").Tables(0, Layout{Words: 1, Blobs: 1})
	if err != nil {
		t.Fatal(err)
	}
	for round, size := range []int{3, 3, 40} {
		slot, err := ts.At(1).upsertKey(0, []byte("k"), xxh3.HashString("k"))
		if err != nil {
			t.Fatal(err)
		}
		before := string(ts.At(1).Blob(slot, 0))
		b, err := ts.At(1).GrowBlob(slot, 0, size)
		if err != nil || string(b) != before+strings.Repeat("\x00", size-len(before)) {
			t.Fatalf("%q has become %q, %v", before, b, err)
		}
		copy(b, fmt.Sprint("n", round))
		if round == 1 {
			task.Abort()
			if slot, _ := ts.At(1).Find(0, []byte("k")); string(ts.At(1).Blob(slot, 0)) != "n0\x00" {
				t.Fatalf("after an abort: %q", ts.At(1).Blob(slot, 0))
			}
		} else {
			task.Commit()
		}
	}
}
