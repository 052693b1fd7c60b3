package upgrade

import (
	"bytes"
	"hash/maphash"

	"github.com/millrace/millrace/engine/internal/committed"
)

// liveKeyBytes is the memory that a key takes besides its text, with room for the map and the slices to grow.
const liveKeyBytes = 64

// liveKeys collects the keys of a changelog that need a tombstone. It allocates nothing per key, and keeps the order of
// the read, so that the tombstones fill one partition's batch after another.
//
// Keys with the same hash displace each other from the index. At worst that repeats a tombstone.
type liveKeys struct {
	seed  maphash.Seed
	index map[uint64]int // into keys, by hash
	keys  []liveKey
	text  []byte
}

type liveKey struct {
	from, to  int // in liveKeys.text
	partition int32
	live      bool
}

func newLiveKeys() *liveKeys { return &liveKeys{seed: maphash.MakeSeed(), index: map[uint64]int{}} }

// set records that the changelog has a record with this key. live is false for a tombstone.
func (l *liveKeys) set(partition int32, key []byte, live bool) {
	hash := maphash.Bytes(l.seed, key) + uint64(partition)
	if i, found := l.index[hash]; found && bytes.Equal(l.textOf(l.keys[i]), key) {
		l.keys[i].live = live
	} else if live {
		l.index[hash] = len(l.keys)
		l.keys = append(l.keys, liveKey{len(l.text), len(l.text) + len(key), partition, true})
		l.text = append(l.text, key...)
	}
}

func (l *liveKeys) sizeBytes() int64 { return int64(len(l.text) + len(l.keys)*liveKeyBytes) }

// deleteAll passes a tombstone for each live key to put, and forgets all keys.
func (l *liveKeys) deleteAll(put committed.RecordFunc) error {
	for _, k := range l.keys {
		if !k.live {
			continue
		}
		if err := put(k.partition, l.textOf(k), nil); err != nil {
			return err
		}
	}
	clear(l.index)
	l.keys, l.text = l.keys[:0], l.text[:0]
	return nil
}

func (l *liveKeys) textOf(k liveKey) []byte { return l.text[k.from:k.to] }
