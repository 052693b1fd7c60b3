package query

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/millrace/millrace/statestore"
)

// position is where a scan continues. State partitions and the order of keys are fixed for a
// pipeline's life, so a position holds in any run and at any parallelism.
type position struct {
	partition int32
	from      []byte // the least key that was not read
}

// after returns the position that follows a key, and all keys that begin with that key.
func after(partition int32, key []byte) position {
	if from := statestore.AfterPrefix(key); from != nil {
		return position{partition, from}
	}
	return position{partition: partition + 1}
}

// A cursor encodes a position as these bytes, in base64:
//
//	checksum (4 bytes) | partition (4 bytes) | from
//
// The checksum also covers cursorVersion and the table's name and key, so that a cursor of another
// table is refused.
const (
	cursorVersion = 1
	cursorHeader  = 8
)

func (t *table) cursor(at position) string {
	b := append(binary.BigEndian.AppendUint32(make([]byte, 4), uint32(at.partition)), at.from...)
	binary.BigEndian.PutUint32(b, t.checksum(b[4:]))
	return base64.RawURLEncoding.EncodeToString(b)
}

func (t *table) checksum(body []byte) uint32 {
	return crc32.ChecksumIEEE(fmt.Append(nil, cursorVersion, t.Name, t.Key, string(body)))
}

// position reverses cursor. The empty cursor is the beginning.
func (t *table) position(cursor string, partitions int32) (position, error) {
	if cursor == "" {
		return position{}, nil
	}
	b, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil || len(b) < cursorHeader || binary.BigEndian.Uint32(b) != t.checksum(b[4:]) || binary.BigEndian.Uint32(b[4:]) >= uint32(partitions) {
		return position{}, errorf(ErrBadCursor, t.Name, "the cursor is not from a scan of %s; start again without one", t.Name)
	}
	return position{int32(binary.BigEndian.Uint32(b[4:])), b[cursorHeader:]}, nil
}
