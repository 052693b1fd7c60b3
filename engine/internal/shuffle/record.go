package shuffle

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// The value of a record of the exchange topic; docs/internals/shards.md repeats it:
//
//	version (1)   recordVersion
//	flags (1)     isBarrier, continues
//	epoch         uvarint
//	sender        uvarint, a shard
//	part          the rest: a message, or a part of one
const (
	recordVersion = 1

	isBarrier = 1 << 0
	continues = 1 << 1 // the sender's next record in this partition has more of the message

	// partBytes is the most bytes of a message that one record holds: half of a topic's default max.message.bytes.
	partBytes = 512 << 10
)

// ErrRecord is wrapped if the exchange topic holds what no shard can have written there.
var ErrRecord = errors.New("not a record of this pipeline's shuffle topic")

type header struct {
	flags  byte
	epoch  uint64
	sender int
}

func (h header) append(dst []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(append(dst, recordVersion, h.flags), h.epoch), uint64(h.sender))
}

// readHeader returns a record's header and its part of a message.
func readHeader(value []byte, shards int) (h header, part []byte, err error) {
	if len(value) < 4 || value[0] != recordVersion || value[1]&^(isBarrier|continues) != 0 {
		return h, nil, fmt.Errorf("%w: it begins with %x", ErrRecord, value[:min(len(value), 2)])
	}
	epoch, n := binary.Uvarint(value[2:])
	if n <= 0 {
		return h, nil, fmt.Errorf("%w: it has no epoch", ErrRecord)
	}
	sender, m := binary.Uvarint(value[2+n:])
	if m <= 0 || sender >= uint64(shards) {
		return h, nil, fmt.Errorf("%w: its sender is none of the %d shards", ErrRecord, shards)
	}
	return header{value[1], epoch, int(sender)}, value[2+n+m:], nil
}
