package meta

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
)

// ErrCorrupt means that the metadata log differs from what was written.
var ErrCorrupt = errors.New("metadata log is corrupt")

// entryVersion is the first byte of every framed value; see Frame.
const entryVersion = 1

// frameHeader is the size of the version byte and the checksum.
const frameHeader = 5

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Frame prefixes a stored value with a version and a checksum:
//
//	version 1 byte | crc32c of the rest, 4 bytes big endian | payload
func Frame(payload []byte) []byte {
	b := make([]byte, frameHeader, frameHeader+len(payload))
	b[0] = entryVersion
	binary.BigEndian.PutUint32(b[1:], crc32.Checksum(payload, castagnoli))
	return append(b, payload...)
}

// Unframe verifies b and returns its payload, which aliases b.
func Unframe(b []byte) ([]byte, error) {
	switch {
	case len(b) < frameHeader:
		return nil, fmt.Errorf("%w: a value of %d bytes is too short", ErrCorrupt, len(b))
	case b[0] != entryVersion:
		return nil, fmt.Errorf("%w: entry version %d: start a newer millrace", ErrUnknownRecord, b[0])
	case crc32.Checksum(b[frameHeader:], castagnoli) != binary.BigEndian.Uint32(b[1:]):
		return nil, fmt.Errorf("%w: checksum does not match", ErrCorrupt)
	}
	return b[frameHeader:], nil
}

// EncodeEntry returns the log entry data for a batch of encoded records.
func EncodeEntry(records [][]byte) []byte { return Frame(slices.Concat(records...)) }

// DecodeEntry returns the records in a log entry's data.
func DecodeEntry(data []byte) ([]Record, error) {
	payload, err := Unframe(data)
	if err != nil {
		return nil, err
	}
	return DecodeRecords(payload)
}

// EncodeImage returns a snapshot of im.
func EncodeImage(im *Image) []byte {
	var payload []byte
	for _, r := range im.Records() {
		payload = AppendRecord(payload, r)
	}
	return Frame(payload)
}

// DecodeImage restores the snapshot taken at index. Empty data yields the empty image.
func DecodeImage(index uint64, data []byte) (*Image, error) {
	if len(data) == 0 {
		return NewImage().Apply(index, nil)
	}
	records, err := DecodeEntry(data)
	if err != nil {
		return nil, fmt.Errorf("snapshot at %d: %w", index, err)
	}
	return NewImage().Apply(index, records)
}
