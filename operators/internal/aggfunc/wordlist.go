package aggfunc

import (
	"encoding/binary"
	"sort"

	"github.com/millrace/millrace/statestore"
)

// wordList is a group's list of words, stored in a blob that grows by doubling. Its length
// is a word of the group's row.
type wordList struct {
	used uint32 // index of the word
	blob int
}

// minListWords is a list's initial capacity.
const minListWords = 4

// words returns the list, for reading.
func (l wordList) words(t *statestore.Table, s statestore.Slot) packed {
	return packed(t.Blob(s, l.blob)[:8*t.Words()[s+l.used]])
}

// writable returns the list with capacity for one more word.
func (l wordList) writable(t *statestore.Table, s statestore.Slot) (packed, error) {
	used, have := int(t.Words()[s+l.used]), t.Blob(s, l.blob)
	if 8*used < len(have) {
		b, err := t.MutBlob(s, l.blob)
		return packed(b), err
	}
	b, err := t.GrowBlob(s, l.blob, max(8*minListWords, 2*len(have)))
	return packed(b), err
}

// add appends a word.
func (l wordList) add(t *statestore.Table, s statestore.Slot, word uint64) error {
	b, err := l.writable(t, s)
	if err != nil {
		return err
	}
	used := &t.Words()[s+l.used]
	b.set(int(*used), word)
	*used++
	return nil
}

// insert puts a word at an index and shifts the rest.
func (l wordList) insert(t *statestore.Table, s statestore.Slot, at int, word uint64) error {
	b, err := l.writable(t, s)
	if err != nil {
		return err
	}
	used := &t.Words()[s+l.used]
	copy(b[8*(at+1):], b[8*at:8**used])
	b.set(at, word)
	*used++
	return nil
}

// remove takes out the word at an index; b is the list, writable.
func (l wordList) remove(t *statestore.Table, s statestore.Slot, b packed, at int) {
	used := &t.Words()[s+l.used]
	copy(b[8*at:], b[8*(at+1):8**used])
	*used--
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
