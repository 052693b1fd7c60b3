package statestore

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// Bag is a temporary multiset of byte strings that may be larger than memory. One goroutine at a
// time uses it.
//
// It collects changes in a map. Only when that outgrows its memory does it open a store, to which
// it then writes without reading: a value there is a list of varints, whose sum is the number of
// copies, and Pebble's default merge appends to it.
type Bag struct {
	options Options
	pending map[string]bagChange
	bytes   int64    // that pending takes, roughly
	sorted  []string // the keys of pending; nil after a change
	store   *Store   // nil until the bag spills
}

// bagChange is what has happened to a key since the last spill.
type bagChange struct {
	removed bool // the copies on disk no longer count
	copies  int64
}

// bagEntryBytes is what an entry of the map takes besides its key.
const bagEntryBytes = 64

// NewBag returns an empty bag that holds up to o.MemoryBytes in memory, which may be 0, and the
// rest in o.Dir. That directory must not exist, and Close removes it.
func NewBag(o Options) *Bag {
	o.Identity, o.Lazy = Identity{Partitions: 1}, false
	return &Bag{options: o, pending: map[string]bagChange{}}
}

// Add adds copies of a key. A negative number takes copies away, possibly before they are added.
func (b *Bag) Add(key []byte, copies int64) error {
	c := b.pending[string(key)]
	c.copies += copies
	return b.set(key, c)
}

// Remove removes all copies of a key.
func (b *Bag) Remove(key []byte) error { return b.set(key, bagChange{removed: b.store != nil}) }

func (b *Bag) set(key []byte, c bagChange) error {
	before := len(b.pending)
	if c == (bagChange{}) {
		delete(b.pending, string(key))
	} else {
		b.pending[string(key)] = c
	}
	b.sorted = nil
	if b.bytes += int64((len(b.pending) - before) * (len(key) + bagEntryBytes)); b.bytes <= b.options.MemoryBytes {
		return nil
	}
	return b.spill()
}

// Each calls fn for the keys from a key on that have copies, in ascending order, until fn returns
// false. fn must not change the bag or retain the key.
func (b *Bag) Each(from []byte, fn func(key []byte) bool) error {
	if b.store == nil {
		first, _ := slices.BinarySearch(b.pendingKeys(), string(from))
		var key []byte
		for _, k := range b.sorted[first:] {
			if key = append(key[:0], k...); !fn(key) {
				break
			}
		}
		return nil
	}
	if err := b.spill(); err != nil {
		return err
	}
	iter, err := database(b.store).NewIter(&pebble.IterOptions{LowerBound: bagKey(nil, string(from))})
	if err == nil {
		for ok := iter.First(); ok && (sumVarints(iter.Value()) == 0 || fn(iter.Key()[1:])); {
			ok = iter.Next()
		}
		err = iter.Close()
	}
	if err != nil {
		return &DiskError{b.store.dir, "read", err}
	}
	return nil
}

// Close empties the bag and removes its directory. It may be called twice.
func (b *Bag) Close() error {
	b.pending = map[string]bagChange{}
	b.bytes = 0
	b.sorted = nil
	if b.store == nil {
		return nil
	}
	s := b.store
	b.store = nil
	return errors.Join(s.Close(), s.fs.RemoveAll(s.dir))
}

func (b *Bag) pendingKeys() []string {
	if b.sorted == nil {
		b.sorted = slices.Sorted(maps.Keys(b.pending))
	}
	return b.sorted
}

// spill moves the pending changes to the store.
func (b *Bag) spill() (err error) {
	if b.store == nil {
		if b.store, err = Open(b.options); err != nil {
			return err
		}
	}
	for keys := b.pendingKeys(); len(keys) > 0; {
		if keys, err = b.write(keys); err != nil {
			return b.store.errWrite(err)
		}
	}
	clear(b.pending)
	b.bytes, b.sorted = 0, nil
	return nil
}

// write writes the changes of the first keys in one batch, and returns the other keys.
func (b *Bag) write(keys []string) (rest []string, err error) {
	if err := b.store.awaitRoom(); err != nil {
		return nil, err
	}
	batch := database(b.store).NewBatch()
	defer batch.Close()
	var key, value []byte
	for ; len(keys) > 0 && batch.Len() < int(b.store.memTable/4); keys = keys[1:] {
		c := b.pending[keys[0]]
		key, value = bagKey(key[:0], keys[0]), binary.AppendVarint(value[:0], c.copies)
		if c.removed {
			err = batch.Set(key, value, nil)
		} else {
			err = batch.Merge(key, value, nil)
		}
		if err != nil {
			return nil, err
		}
	}
	return keys, b.store.apply(batch)
}

// bagKey returns a key as it is stored. The first byte keeps it from being empty.
func bagKey(dst []byte, key string) []byte { return append(append(dst, keyVersion), key...) }

func sumVarints(b []byte) (sum int64) {
	for n, size := binary.Varint(b); size > 0; n, size = binary.Varint(b) {
		sum, b = sum+n, b[size:]
	}
	return sum
}
