package storage

import (
	"crypto/sha256"
	"encoding/binary"
	"math/bits"
)

// offsetMap maps keys to their latest offsets in bounded memory.
//
// It stores 16 bytes of each key's SHA-256 instead of the key, so every entry takes 24
// bytes. A collision would lose the older record; among a billion keys the chance is one
// in 10^21. A cheaper unkeyed hash would prevent accidents, but any producer could search
// for colliding keys.
//
// The table uses linear probing and is at most 7/8 full. It doubles up to its limit, and
// briefly holds the old table as well.
type offsetMap struct {
	slots    []mapSlot
	used     int
	maxSlots int // limit on len(slots)
}

type mapSlot struct {
	hash [16]byte
	next int64 // the offset plus one; 0 is an empty slot
}

const (
	mapSlotBytes = 24
	minMapSlots  = 1 << 10 // minimum size of a new map
)

// newOffsetMap returns a map that grows to at most limitBytes.
func newOffsetMap(limitBytes int64) *offsetMap {
	most := max(int(limitBytes/mapSlotBytes), minMapSlots)
	first := most
	for first >= 2*minMapSlots {
		first /= 2
	}
	return &offsetMap{slots: make([]mapSlot, first), maxSlots: most}
}

// put sets a key's offset; offsets must increase. It returns false if the map is full.
func (m *offsetMap) put(key []byte, offset int64) bool {
	if m.used >= len(m.slots)/8*7 && !m.grow() {
		return false
	}
	hash := hashKey(key)
	s := m.find(hash)
	if s.next == 0 {
		s.hash = hash
		m.used++
	}
	s.next = offset + 1
	return true
}

// latest returns the last offset of a key, -1 if the map does not have it.
func (m *offsetMap) latest(key []byte) int64 { return m.find(hashKey(key)).next - 1 }

func hashKey(key []byte) [16]byte {
	sum := sha256.Sum256(key)
	return [16]byte(sum[:16])
}

// find returns the slot of a hash, or the empty one where it belongs.
func (m *offsetMap) find(hash [16]byte) *mapSlot {
	// Multiply-shift range reduction, so the size need not be a power of two.
	at, _ := bits.Mul64(binary.LittleEndian.Uint64(hash[:]), uint64(len(m.slots)))
	for {
		if s := &m.slots[at]; s.next == 0 || s.hash == hash {
			return s
		}
		if at++; at == uint64(len(m.slots)) {
			at = 0
		}
	}
}

func (m *offsetMap) grow() bool {
	if len(m.slots) >= m.maxSlots {
		return false
	}
	old := m.slots
	m.slots = make([]mapSlot, min(2*len(old)+1, m.maxSlots))
	for i := range old {
		if old[i].next != 0 {
			*m.find(old[i].hash) = old[i]
		}
	}
	return true
}

// reset empties the map and keeps its memory.
func (m *offsetMap) reset() {
	clear(m.slots)
	m.used = 0
}
