package record

import (
	"encoding/binary"
	"fmt"
)

// Marker is the kind of a control batch.
type Marker int16

// The markers of a transaction. Others exist in Apache Kafka's own metadata log.
const (
	Abort  Marker = 0
	Commit Marker = 1
)

// String returns the marker's name.
func (m Marker) String() string {
	switch m {
	case Abort:
		return "abort"
	case Commit:
		return "commit"
	}
	return fmt.Sprintf("marker(%d)", int16(m))
}

// Control is the content of a control batch's only record: key (version, marker) and
// value (version, coordinator epoch).
type Control struct {
	Marker Marker
	// CoordinatorEpoch is the epoch of the coordinator that wrote a commit or abort marker, and
	// -1 for other markers. A partition rejects an epoch below the highest it has seen.
	CoordinatorEpoch int32
}

const (
	controlKeySize   = 4
	controlValueSize = 6
)

// ControlBatch returns a new batch, with base offset 0, that ends a producer's
// transaction in one partition.
func ControlBatch(c Control, producerID int64, producerEpoch int16, timestampMs int64) []byte {
	key := binary.BigEndian.AppendUint16(make([]byte, 0, controlKeySize), 0)
	key = binary.BigEndian.AppendUint16(key, uint16(c.Marker))
	value := binary.BigEndian.AppendUint16(make([]byte, 0, controlValueSize), 0)
	value = binary.BigEndian.AppendUint32(value, uint32(c.CoordinatorEpoch))
	var b Builder
	b.Append(timestampMs, key, value, nil)
	return b.Finish(Header{
		Attributes:    AttrTransactional | AttrControl,
		ProducerID:    producerID,
		ProducerEpoch: producerEpoch,
		BaseSequence:  -1,
	})
}

// ParseControl parses a control batch. It returns ErrCorrupt for a batch emptied by
// compaction, so check Header.Count first if that is possible.
func ParseControl(batch []byte) (Control, error) {
	var r Reader
	if err := r.Reset(batch); err != nil {
		return Control{}, err
	}
	var rec Record
	if !r.header.Control() || !r.Next(&rec) || len(rec.Key) < controlKeySize {
		return Control{}, fmt.Errorf("%w: no control record at offset %d", ErrCorrupt, r.header.BaseOffset)
	}
	c := Control{Marker: Marker(binary.BigEndian.Uint16(rec.Key[2:])), CoordinatorEpoch: -1}
	if c.Marker != Abort && c.Marker != Commit {
		return c, nil
	}
	if len(rec.Value) < controlValueSize {
		return c, fmt.Errorf("%w: %v marker of %d bytes at offset %d", ErrCorrupt, c.Marker, len(rec.Value), rec.Offset)
	}
	c.CoordinatorEpoch = int32(binary.BigEndian.Uint32(rec.Value[2:]))
	return c, nil
}
