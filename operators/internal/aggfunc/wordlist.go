package aggfunc

import (
	"encoding/binary"
	"math/bits"
	"sort"

	"github.com/millrace/millrace/statestore"
)

// wordList is a group's list of words, stored in a blob with spare room. Its length
// is a word of the group's row.
type wordList struct {
	used uint32 // index of the word
	blob int
}

// minListWords is a list's initial capacity.
const minListWords = 4

// maxDoubledWords is the length up to which a list's capacity doubles.
const maxDoubledWords = 4096

// maxListed is a list's greatest length, about what the largest blob holds.
const maxListed = 2_000_000

// words returns the list, for reading.
func (l wordList) words(t *statestore.Table, s statestore.Slot) packed {
	return packed(t.Blob(s, l.blob)[:8*t.Words()[s+l.used]])
}

// resize sets the list's length and returns it for writing. Added words are undefined.
func (l wordList) resize(t *statestore.Table, s statestore.Slot, words int) (packed, error) {
	var b []byte
	var err error
	if have := len(t.Blob(s, l.blob)); 8*words <= have {
		b, err = t.MutBlob(s, l.blob)
	} else {
		b, err = t.GrowBlob(s, l.blob, 8*capacityFor(words))
	}
	if err != nil {
		return nil, err
	}
	t.Words()[s+l.used] = uint64(words)
	return b[:8*words], nil
}

// capacityFor returns the capacity of a list that has outgrown its blob. An epoch that changes a blob copies and logs all
// of it, so a long list gets little spare room.
func capacityFor(words int) int {
	step := 1 << bits.Len(uint(words-1))
	if words > maxDoubledWords {
		step /= 8
	}
	return max(minListWords, min((words+step-1)/step*step, maxListed))
}

// add appends a word.
func (l wordList) add(t *statestore.Table, s statestore.Slot, word uint64) error {
	return l.insert(t, s, int(t.Words()[s+l.used]), word)
}

// insert puts a word at an index and shifts the rest.
func (l wordList) insert(t *statestore.Table, s statestore.Slot, at int, word uint64) error {
	b, err := l.resize(t, s, int(t.Words()[s+l.used])+1)
	if err != nil {
		return err
	}
	copy(b[8*(at+1):], b[8*at:])
	b.set(at, word)
	return nil
}

// remove takes out n words at an index; b is the list, writable.
func (l wordList) remove(t *statestore.Table, s statestore.Slot, b packed, at, n int) {
	used := &t.Words()[s+l.used]
	copy(b[8*at:], b[8*(at+n):8**used])
	*used -= uint64(n)
}

// packed is words as bytes, little endian.
type packed []byte

func (p packed) len() int               { return len(p) / 8 }
func (p packed) at(i int) uint64        { return binary.LittleEndian.Uint64(p[8*i:]) }
func (p packed) set(i int, word uint64) { binary.LittleEndian.PutUint64(p[8*i:], word) }

// search returns the index of the first word >= word in a sorted list.
func (p packed) search(word uint64) int {
	return sort.Search(p.len(), func(i int) bool { return p.at(i) >= word })
}
