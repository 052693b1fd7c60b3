package meta

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/millrace/millrace/log/internal/meta/field"
)

// ErrUnknownRecord means that the metadata log holds a record of a type or version
// that this program does not know. Skipping it would let this node disagree with
// the others, so the node stops.
var ErrUnknownRecord = errors.New("unknown metadata record")

// maxRecordBytes bounds one record: the largest is a broker with its listeners.
const maxRecordBytes = 1 << 20

// RecordType identifies a kind of record. Numbers are never reused;
// docs/internals/metadata-log.md lists them with their layouts.
type RecordType uint16

// Record is one metadata change. It is immutable once proposed or decoded, because
// images share it.
//
//	record = type uvarint | version uvarint | length uvarint | body
//	body   = fields in order | number of tags uvarint | (tag uvarint | length uvarint | bytes)*
//
// New fields are added as tags. Unknown tags are preserved, so a snapshot written by an
// older program loses nothing. Any other change needs a new version, which is written
// only at a feature level that includes it.
type Record interface {
	// Type returns the record's kind.
	Type() RecordType
	encode(*field.Encoder)
	decode(*field.Decoder)
	// apply updates the image under construction. An error wraps ErrInvalidRecord.
	apply(*batch) error
}

// extensible is a record whose version 2 has more fields. It is written in version 1 while
// they are all zero, which they are below the level that adds them.
type extensible interface{ extended() bool }

// versionOf returns the version in which r is written.
func versionOf(r Record) uint16 {
	if x, ok := r.(extensible); ok && x.extended() {
		return 2
	}
	return 1
}

// recordTypes holds the constructor of every record type. It is read-only after init.
var recordTypes = map[RecordType]func() Record{}

// registerRecord adds a record type, from an init function next to its definition. State
// that the type adds to Image must also appear in Image.Records, and the feature
// level that introduces the type must list it.
func registerRecord(newRecord func() Record) {
	t := newRecord().Type()
	if recordTypes[t] != nil {
		panic(fmt.Sprintf("meta: record type %d is registered twice", t))
	}
	recordTypes[t] = newRecord
}

// AppendRecord appends the encoding of r to dst.
func AppendRecord(dst []byte, r Record) []byte {
	var body field.Encoder
	r.encode(&body)
	dst = binary.AppendUvarint(dst, uint64(r.Type()))
	dst = binary.AppendUvarint(dst, uint64(versionOf(r)))
	dst = binary.AppendUvarint(dst, uint64(len(body.B)))
	return append(dst, body.B...)
}

// DecodeRecord decodes the first record of b and returns the rest. The record does not
// alias b. An error wraps ErrUnknownRecord or field.ErrMalformed.
func DecodeRecord(b []byte) (Record, []byte, error) {
	d := field.Decoder{B: b}
	kind := d.Uvarint()
	version := d.Uvarint()
	length := d.Uvarint()
	if d.Err != nil {
		return nil, nil, d.Err
	}
	if length > maxRecordBytes || length > uint64(len(d.B)) {
		return nil, nil, fmt.Errorf("%w: type %d says %d bytes, %d are left", field.ErrMalformed, kind, length, len(d.B))
	}
	newRecord := recordTypes[RecordType(kind)]
	if kind > math.MaxUint16 || newRecord == nil || version < 1 || version > uint64(levels[len(levels)-1].Records[RecordType(kind)]) {
		return nil, nil, fmt.Errorf("%w: type %d version %d: start a newer millrace, this one is too old for the cluster's feature level",
			ErrUnknownRecord, kind, version)
	}
	r, body := newRecord(), field.Decoder{B: d.B[:length], Extended: version == 2}
	r.decode(&body)
	if body.Err == nil && len(body.B) > 0 {
		body.Fail("bytes after the last field")
	}
	if body.Err != nil {
		return nil, nil, fmt.Errorf("record of type %d: %w", kind, body.Err)
	}
	return r, d.B[length:], nil
}

// DecodeRecords reads records up to the end of b.
func DecodeRecords(b []byte) ([]Record, error) {
	var records []Record
	for len(b) > 0 {
		r, rest, err := DecodeRecord(b)
		if err != nil {
			return nil, fmt.Errorf("record %d: %w", len(records), err)
		}
		records, b = append(records, r), rest
	}
	return records, nil
}
