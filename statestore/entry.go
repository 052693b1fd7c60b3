package statestore

import (
	"encoding/binary"
	"fmt"

	"github.com/zeebo/xxh3"
)

// Entry is one write to an operator's tables, as read from the changelog without a store. Its bytes are
// valid until the next record is read.
type Entry struct {
	// ID is a hash that all writes to one key of one partition share.
	ID        uint64
	Partition int32
	Space     uint8
	Namespace int64
	Key       []byte // nil if a key of more than 1 MiB is deleted

	value []byte
}

// Deleted reports whether the write deletes the key.
func (e Entry) Deleted() bool { return e.value == nil }

// Blob returns the first byte string of a value that has the given layout, or nil if it is absent.
func (e Entry) Blob(l Layout) ([]byte, error) {
	if at := 1 + 8*(l.Words-l.Blobs); len(e.value) > at && e.value[0] == valueVersion {
		n, size := binary.Uvarint(e.value[at:])
		switch rest := e.value[at+max(size, 0):]; {
		case size > 0 && n == 0:
			return nil, nil
		case size > 0 && n-1 <= uint64(len(rest)):
			return rest[:n-1], nil
		}
	}
	return nil, fmt.Errorf("%w: a value of %d bytes in space %d", errRecord, len(e.value), e.Space)
}

// EntryReader turns one operator's changelog records into entries. The zero value is ready to use.
type EntryReader struct{ pieces assembly }

// Read takes the next record of a partition. ok is false if it completes no entry in the operator's own spaces.
// For a write of View.Put, e is set all the same, with the Space OperatorSpaces.
func (r *EntryReader) Read(partition int32, key, value []byte) (e Entry, ok bool, err error) {
	rec, err := parseKey(key)
	switch {
	case err != nil:
		return e, false, err
	case rec.space == spacePieces:
		r.pieces.add(partition, rec.user, value)
		return e, false, nil
	case rec.space == spaceLongKeys && value == nil && len(rec.user) > 0:
		rec.space, rec.user = rec.user[0], nil
	case isHead(value):
		content, keyLen, whole := r.pieces.take(partition, value)
		if !whole { // a later record of the key follows
			return e, false, nil
		}
		value = content[keyLen:]
		if keyLen > 0 {
			rec, err = parseKey(content[:keyLen])
		}
	}
	e = Entry{xxh3.HashSeed(key, uint64(partition)), partition, rec.space, rec.ns, rec.user, value}
	return e, err == nil && rec.space < OperatorSpaces, err
}
