package connector

import "slices"

// A topic sink without `key` gives each row the key of its record, if only stateless operators lie between the two. Such
// a row is written before its reader reads again, so the keys stay with the reader, and the sink finds them by offset.

// KeepKeys is the service that the engine offers to a source whose keys a sink needs.
type KeepKeys struct{}

// RecordKeys are the keys of one read. They are valid until the next.
type RecordKeys struct {
	offsets []int64 // of the records that have a key, ascending
	ends    []int   // of each key in text
	text    []byte
}

// Reset removes all keys. It accepts a nil receiver.
func (k *RecordKeys) Reset() {
	if k != nil {
		k.offsets, k.text = k.offsets[:0], k.text[:0]
		k.ends = k.ends[:0]
	}
}

// Add copies the key of the next record.
func (k *RecordKeys) Add(offset int64, key []byte) {
	k.offsets, k.text = append(k.offsets, offset), append(k.text, key...)
	k.ends = append(k.ends, len(k.text))
}

// Empty reports whether no record has a key. It accepts a nil receiver.
func (k *RecordKeys) Empty() bool { return k == nil || len(k.offsets) == 0 }

// At returns the key of the record at an offset, or nil if it has none.
func (k *RecordKeys) At(offset int64) []byte {
	i := int(offset - k.offsets[0]) // right unless offsets are missing
	if i < 0 || i >= len(k.offsets) || k.offsets[i] != offset {
		var found bool
		if i, found = slices.BinarySearch(k.offsets, offset); !found {
			return nil
		}
	}
	start := 0
	if i > 0 {
		start = k.ends[i-1]
	}
	if start == k.ends[i] {
		return []byte{} // an empty key is not a missing one
	}
	return k.text[start:k.ends[i]]
}

// KeyReader is a connectors.Reader or a Redecoder of a topic.
type KeyReader interface {
	// Keys returns those of the last result, or nil without KeepKeys.
	Keys() *RecordKeys
}

// KeyKeepingSink is a connectors.LogSink that can give rows the keys of their records.
type KeyKeepingSink interface {
	// KeepKeys sets the keys for the next Write; they can be nil.
	KeepKeys(*RecordKeys)
}
