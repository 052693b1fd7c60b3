package statestore

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// The record of a key in the changelog, which is also its entry in Pebble:
//
//	key:   version(1)=1  operator length(uvarint)  operator  space(1)  namespace(8)  user key
//	value: version(1)=1  words(8 each, little endian)  blobs(uvarint length+1, bytes; 0 = absent)
//
// The namespace is big endian with its sign bit flipped, so namespaces sort bytewise, like user
// keys. In Pebble the key is prefixed with its state partition (four bytes, big endian), so a
// partition, and an operator's window within it, are each one range. Each partition also has
// one record, keyed by the partition and a zero byte, with the position of its last checkpoint.
//
// docs/internals/state.md describes both; testdata/golden.txt holds them.

const (
	keyVersion   = 1
	valueVersion = 1
	// positionMark takes the place of the key version in a position's key.
	positionMark = 0
)

// OperatorSpaces is the number of state spaces available to an operator, numbered from 0.
const OperatorSpaces = 128

// The higher spaces are reserved for View.
const (
	spaceKV     = OperatorSpaces
	spaceTimers = OperatorSpaces + 1
	spaceLayout = OperatorSpaces + 2

	// These exist only in the changelog; see pieces.go.
	spacePieces   = OperatorSpaces + 3
	spaceLongKeys = OperatorSpaces + 4

	spaceSweeps = OperatorSpaces + 5 // see sweep.go
)

// errRecord is wrapped by errors about malformed records in Pebble or the changelog.
var errRecord = errors.New("not a state record of this version")

func appendFamilyPrefix(dst []byte, operator string, space uint8) []byte {
	dst = append(dst, keyVersion)
	dst = binary.AppendUvarint(dst, uint64(len(operator)))
	dst = append(dst, operator...)
	return append(dst, space)
}

func appendNamespace(dst []byte, ns int64) []byte {
	return binary.BigEndian.AppendUint64(dst, uint64(ns)^1<<63)
}

func appendPartition(dst []byte, partition int32) []byte {
	return binary.BigEndian.AppendUint32(dst, uint32(partition))
}

// keyPartition returns the partition of a key in Pebble.
func keyPartition(key []byte) int32 { return int32(binary.BigEndian.Uint32(key)) }

// recordKey is a parsed key. user aliases the input.
type recordKey struct {
	operator []byte
	space    uint8
	ns       int64
	user     []byte
}

func parseKey(key []byte) (recordKey, error) {
	if len(key) == 0 || key[0] != keyVersion {
		return recordKey{}, fmt.Errorf("%w: key %x", errRecord, key[:min(len(key), 16)])
	}
	n, size := binary.Uvarint(key[1:])
	rest := key[1+max(size, 0):]
	if size <= 0 || len(rest) < 9 || n > uint64(len(rest)-9) {
		return recordKey{}, fmt.Errorf("%w: key %x is truncated", errRecord, key[:min(len(key), 16)])
	}
	return recordKey{
		operator: rest[:n],
		space:    rest[n],
		ns:       int64(binary.BigEndian.Uint64(rest[n+1:]) ^ 1<<63),
		user:     rest[n+9:],
	}, nil
}

// appendValue encodes the value of a row.
func (t *Table) appendValue(dst []byte, row []uint64) []byte {
	if t.family.raw {
		return append(dst, t.arena.whole(row[rowHeader])...)
	}
	dst = append(dst, valueVersion)
	blobs := t.blobWords(row)
	for _, w := range row[rowHeader : len(row)-len(blobs)] {
		dst = binary.LittleEndian.AppendUint64(dst, w)
	}
	for _, ref := range blobs {
		if ref == 0 {
			dst = append(dst, 0)
			continue
		}
		b := t.arena.get(ref)
		dst = binary.AppendUvarint(dst, uint64(len(b))+1)
		dst = append(dst, b...)
	}
	return dst
}

// decodeInto stores an encoded value in a row, as it is if the family is raw.
func (t *Table) decodeInto(row []uint64, value []byte) error {
	if t.family.raw {
		row[rowHeader] = t.arena.add(value)
		return nil
	}
	return t.setValue(row, value)
}

// setValue decodes a value into a row.
func (t *Table) setValue(row []uint64, value []byte) error {
	blobs := t.blobWords(row)
	words := row[rowHeader : len(row)-len(blobs)]
	if len(value) < 1+8*len(words) || value[0] != valueVersion {
		return fmt.Errorf("%w: value of %d bytes for %d words", errRecord, len(value), len(words))
	}
	value = value[1:]
	for i := range words {
		words[i] = binary.LittleEndian.Uint64(value)
		value = value[8:]
	}
	for i := range blobs {
		n, size := binary.Uvarint(value)
		if size <= 0 || n > uint64(min(len(value)-size, maxString))+1 {
			return fmt.Errorf("%w: a byte string is truncated", errRecord)
		}
		value = value[size:]
		blobs[i] = 0
		if n > 0 {
			blobs[i] = t.arena.add(value[:n-1])
			value = value[n-1:]
		}
	}
	if len(value) != 0 {
		return fmt.Errorf("%w: %d bytes too many", errRecord, len(value))
	}
	return nil
}

// Operator returns the operator that a changelog key belongs to. Keyed operators have separate
// tasks over the same partitions, so the engine uses it to route a record to the right Restore.
func Operator(key []byte) (string, error) {
	k, err := parseKey(key)
	return string(k.operator), err
}

// Owner is like Operator; own is false for the operator's layout record.
func Owner(key []byte) (operator string, own bool, err error) {
	k, err := parseKey(key)
	return string(k.operator), k.space != spaceLayout, err
}
