package statestore

import (
	"bytes"
	"maps"
	"testing"
)

// TestArena adds strings of sizes around a chunk's, over epochs that commit or abort.
func TestArena(t *testing.T) {
	rng := newRand(t)
	var a arena
	committed, now := map[uint64][]byte{}, map[uint64][]byte{}
	sizes := []int{1, 1, 40, 40, 3000, chunkBytes / 2, chunkBytes - 1, chunkBytes, 2 * chunkBytes}
	for epoch := range 60 {
		for i := range rng.IntN(8) {
			b := bytes.Repeat([]byte{byte(epoch + i)}, sizes[rng.IntN(len(sizes))])
			now[a.add(b)] = b
			if empty := a.get(a.add(nil)); empty == nil || len(empty) > 0 {
				t.Fatalf("the empty string is %v", empty)
			}
		}
		for ref, want := range now {
			if _, old := committed[ref]; !bytes.Equal(a.get(ref), want) || a.mutable(ref) == old {
				t.Fatalf("epoch %d: string %x of %d bytes is wrong", epoch, ref, len(want))
			}
		}
		if rng.IntN(3) == 0 {
			a.abort()
			now = maps.Clone(committed)
		} else {
			a.commit()
			committed = maps.Clone(now)
		}
		size := 0
		for _, c := range a.chunks {
			size += cap(c)
		}
		if size != a.size || size > a.used+a.used/7+2*chunkBytes {
			t.Fatalf("epoch %d: %d bytes take %d, and are counted as %d", epoch, a.used, size, a.size)
		}
	}
}

// Each version of a growing list stayed in memory until the epoch's end, so that 600 KB took 900 MB.
func TestArenaReusesAReplacedString(t *testing.T) {
	rng := newRand(t)
	var a arena
	first := bytes.Repeat([]byte{1}, 1000)
	committed := a.add(first)
	a.commit()
	refs, want := []uint64{committed, a.add(nil), 0}, [][]byte{first, nil, nil}
	for range 3000 {
		i := rng.IntN(len(refs))
		want[i] = bytes.Repeat([]byte{byte(rng.Uint32())}, max(0, len(want[i])+rng.IntN(400)-100))
		var room []byte
		refs[i], room = a.replace(refs[i], len(want[i]))
		copy(room, want[i])
		live := 0
		for i, ref := range refs {
			live += len(want[i])
			if !bytes.Equal(a.get(ref), want[i]) {
				t.Fatalf("string %d is wrong", i)
			}
		}
		if a.used-a.dead != live || a.size > 6*live+2*chunkBytes {
			t.Fatalf("%d bytes take %d, and are counted as %d", live, a.size, a.used-a.dead)
		}
	}
	a.abort()
	if !bytes.Equal(a.get(committed), first) {
		t.Error("the committed string has changed")
	}
}
