package held

import (
	"math/bits"

	"github.com/zeebo/xxh3"
)

const (
	minKeySlots  = 8
	keySlotBytes = 24
)

// keyTable maps the hashes of keys to offsets, by linear probing. Hashes of 128 bits do not collide, and cost the garbage
// collector nothing. With a Go map a load spent a third of its time waiting for memory, one key after the other.
type keyTable struct {
	slots []keySlot // at most four in five are used
	count int
	sum   int64 // keeps the compiler from removing the reads of prepare
}

type keySlot struct {
	hash  xxh3.Uint128
	after int64 // the offset plus one; 0 in a free slot
}

// prepare reads the slots of some hashes into the processor's cache. These reads overlap, since nothing waits for them.
func (t *keyTable) prepare(hashes []xxh3.Uint128) {
	if t.slots == nil {
		return
	}
	var sum int64
	for _, hash := range hashes {
		sum += t.slots[t.home(hash)].after
	}
	t.sum = sum
}

// put sets the offset of a hash, and returns the one that it had.
func (t *keyTable) put(hash xxh3.Uint128, offset int64) (old int64, found bool) {
	if 5*(t.count+1) > 4*len(t.slots) {
		t.grow()
	}
	slot := &t.slots[t.find(hash)]
	old, found = slot.after-1, slot.after != 0
	*slot = keySlot{hash, offset + 1}
	if !found {
		t.count++
	}
	return old, found
}

// remove deletes a hash, and returns the offset that it had.
func (t *keyTable) remove(hash xxh3.Uint128) (old int64, found bool) {
	if t.count == 0 {
		return 0, false
	}
	hole := t.find(hash)
	if old = t.slots[hole].after - 1; old < 0 {
		return 0, false
	}
	for i := t.next(hole); t.slots[i].after != 0; i = t.next(i) { // a free slot would end the search for those that have passed it
		if t.distance(t.home(t.slots[i].hash), i) >= t.distance(hole, i) {
			t.slots[hole], hole = t.slots[i], i
		}
	}
	t.slots[hole] = keySlot{}
	t.count--
	return old, true
}

func (t *keyTable) bytes() int64 { return int64(len(t.slots)) * keySlotBytes }

// find returns the slot of a hash, or else the free one that it would get.
func (t *keyTable) find(hash xxh3.Uint128) int {
	i := t.home(hash)
	for t.slots[i].after != 0 && t.slots[i].hash != hash {
		i = t.next(i)
	}
	return i
}

// home keeps the order of hashes, so that grow reads and writes in sequence.
func (t *keyTable) home(hash xxh3.Uint128) int {
	slot, _ := bits.Mul64(hash.Hi, uint64(len(t.slots)))
	return int(slot)
}

func (t *keyTable) next(slot int) int {
	if slot++; slot < len(t.slots) {
		return slot
	}
	return 0
}

func (t *keyTable) distance(from, to int) int { return (to - from + len(t.slots)) % len(t.slots) }

func (t *keyTable) grow() {
	old := t.slots
	t.slots = make([]keySlot, max(len(old)*3/2, minKeySlots))
	for _, slot := range old {
		if slot.after != 0 {
			t.slots[t.find(slot.hash)] = slot
		}
	}
}
