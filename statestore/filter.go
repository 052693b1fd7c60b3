package statestore

import (
	"math/bits"

	"github.com/zeebo/xxh3"
)

// keyFilter is a Bloom filter of the keys that a table has evicted. It recognizes a new key in 50 ns, for which
// Pebble's filters need some microseconds. It exists only in memory: a table that was partial at the start
// has none, and neither has one whose filter would take too much of the budget.
type keyFilter struct {
	// A key sets bits in one word of the last part. When that is full, one as large as all before it follows.
	parts [][]uint64
	room  int // keys
	bytes int64
	// prefixes is set if it also has those of Tables.FilterPrefixes. A restore evicts before that is called.
	prefixes bool
}

func (f *keyFilter) hasPrefixes() bool { return f != nil && f.prefixes }

// keysPerWord gives one false positive in a hundred, per part.
const keysPerWord = 5

// filterBits returns what a hash sets in a part.
func filterBits(hash uint64, part []uint64) (word *uint64, mask uint64) {
	at, _ := bits.Mul64(hash*0x9E3779B97F4A7C15, uint64(len(part))) // a task's hashes have similar high bits
	return &part[at], 1<<(hash&63) | 1<<(hash>>6&63) | 1<<(hash>>12&63) | 1<<(hash>>18&63) | 1<<(hash>>24&63)
}

// excludes reports whether the key with a hash was never evicted. A nil filter excludes nothing.
func (f *keyFilter) excludes(hash uint64) bool {
	if f == nil {
		return false
	}
	least := uint64(1) // no branch waits for a load, so that they overlap
	for _, part := range f.parts {
		word, mask := filterBits(hash, part)
		least = min(least, mask&^*word)
	}
	return least != 0
}

// add adds up to PrefetchRows keys, for which there must be room. It overwrites the hashes.
func (f *keyFilter) add(hashes []uint64) {
	n := 0
	for _, hash := range hashes { // see prefetch.go
		hashes[n] = hash
		if f.excludes(hash) {
			n++
		}
	}
	for _, hash := range hashes[:n] {
		word, mask := filterBits(hash, f.parts[len(f.parts)-1])
		*word |= mask
		f.room--
	}
}

// FilterPrefixes makes the family remember a prefix of each key that it evicts. A Cursor then leaves the disk
// alone if its Span.Prefix is a new one. Every call for a family must pass an equivalent function.
func (ts *Tables) FilterPrefixes(prefixOf func(key []byte) []byte) { ts.prefixOf = prefixOf }

// excludesPrefix reports whether no key of a span was ever evicted.
func (t *Table) excludesPrefix(s Span) bool {
	return s.Prefix != nil && t.filter.hasPrefixes() && t.filter.excludes(xxh3.Hash(s.Prefix))
}

// reserveFilter makes room for keys that are about to be evicted, or gives the filter up.
func (t *Table) reserveFilter(keys int) {
	if t.filter == nil && !t.spill.partial {
		t.filter = &keyFilter{prefixes: t.family.prefixOf != nil}
	}
	if t.filter.hasPrefixes() {
		keys *= 2
	}
	f, v := t.filter, t.family.view
	if f == nil || keys <= f.room {
		return
	}
	bytes := max(f.bytes, 8*int64(2*keys/keysPerWord+1))
	if b := v.task.budget; b.used[filters].Load()+bytes > max(b.limit.Load()/8, 1<<10) {
		t.dropFilter()
		return
	}
	f.parts = append(f.parts, make([]uint64, bytes/8))
	f.room = int(bytes/8) * keysPerWord
	f.bytes += bytes
	v.uncharge(filters, -bytes)
}

func (t *Table) dropFilter() {
	if t.filter != nil {
		t.family.view.uncharge(filters, t.filter.bytes)
		t.filter = nil
	}
}
