package statestore

// arena holds the byte strings of one table: keys too long for a row, and blobs.
// A ref names a string by offset and length; 0 is the absent string.
//
// Strings are append-only, except those added in the open epoch (see mutable). The undo list
// therefore saves refs, not bytes, and an abort truncates the arena to its length at the start
// of the epoch. Replaced and freed strings remain garbage until a compaction between epochs.
type arena struct {
	data  []byte
	start int // length at the start of the epoch; bytes below it are immutable
	dead  int // bytes of garbage
	// deadAtStart is dead at the start of the epoch.
	deadAtStart int
}

const (
	refLenBits = 24
	// maxString is the longest key or blob.
	maxString = 1<<refLenBits - 1
	// maxArena is the size that refs can address, far above any memory budget.
	maxArena = 1 << (64 - refLenBits)
	// noRef never equals a valid ref.
	noRef = 1<<64 - 1
)

func (a *arena) add(b []byte) uint64 {
	if len(a.data) == 0 {
		a.data = append(a.data, 0) // so that no ref is 0
		a.start = min(a.start, 1)
	}
	off := len(a.data)
	a.data = append(a.data, b...)
	return uint64(off)<<refLenBits | uint64(len(b))
}

// get returns the string of a ref; it is nil only for ref 0.
func (a *arena) get(ref uint64) []byte {
	if ref == 0 {
		return nil
	}
	off, n := ref>>refLenBits, ref&maxString
	return a.data[off : off+n : off+n]
}

// mutable reports whether the string was added in the open epoch, so no older state
// refers to it.
func (a *arena) mutable(ref uint64) bool { return ref>>refLenBits >= uint64(a.start) && ref != 0 }

func (a *arena) drop(ref uint64) { a.dead += int(ref & maxString) }

func (a *arena) commit() { a.start, a.deadAtStart = len(a.data), a.dead }

func (a *arena) abort() {
	if len(a.data) > a.start {
		a.data = a.data[:a.start]
	}
	a.dead = a.deadAtStart
}

// needsCompaction reports whether garbage exceeds both 64 KiB and half of the arena.
func (a *arena) needsCompaction() bool { return a.dead > 64<<10 && a.dead > len(a.data)/2 }
