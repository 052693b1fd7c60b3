package coord

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/millrace/millrace/internal/kafka/record"
)

// KV is a record to append. A nil Value is a tombstone.
type KV struct {
	Key, Value []byte
}

// Batch holds the records of one append.
type Batch struct {
	TimestampMs int64
	// ProducerID and ProducerEpoch are those of the producer on whose behalf a
	// Transactional batch is written, else -1. There is no sequence: the coordinator's
	// own order is the only one.
	ProducerID    int64
	ProducerEpoch int16
	Transactional bool
	Records       []KV
}

// batchBytes limits a record batch, so that internal topics need no larger fetches.
const batchBytes = 1 << 20

// Encode returns one or more v2 record batches without offsets.
func (b *Batch) Encode() []byte {
	first, size := 0, 0
	var full []byte
	for i, r := range b.Records {
		const overhead = 32 // upper bound per record, excluding key and value
		more := len(r.Key) + len(r.Value) + overhead
		if size += more; size > batchBytes-record.HeaderSize && i > first {
			full = append(full, b.encode(b.Records[first:i])...)
			first, size = i, more
		}
	}
	last := b.encode(b.Records[first:])
	if full == nil {
		return last
	}
	return append(full, last...)
}

func (b *Batch) encode(records []KV) []byte {
	var w record.Builder
	for _, r := range records {
		w.Append(b.TimestampMs, r.Key, r.Value, nil)
	}
	h := record.Plain()
	h.ProducerID = b.ProducerID
	h.ProducerEpoch = b.ProducerEpoch
	h.BaseSequence = -1
	if b.Transactional {
		h.Attributes |= record.AttrTransactional
	}
	return w.Finish(h)
}

// EncodeMarker returns the control batch of a marker.
func EncodeMarker(timestampMs int64, m Marker) []byte {
	c := record.Control{Marker: record.Abort, CoordinatorEpoch: m.CoordinatorEpoch}
	if m.Commit {
		c.Marker = record.Commit
	}
	return record.ControlBatch(c, m.ProducerID, m.ProducerEpoch, timestampMs)
}

// Record is a committed record to replay. The receiver owns its bytes.
type Record struct {
	Offset     int64
	Key, Value []byte // Value is nil for a tombstone
	// ProducerID and ProducerEpoch are those of a Transactional or Control batch.
	ProducerID    int64
	ProducerEpoch int16
	Transactional bool
	// Control is a transaction marker, without key and value.
	Control          bool
	Commit           bool
	CoordinatorEpoch int32
}

// Decode calls f for every record of whole batches, in order, and returns the offset
// after the last batch, or next if there is none. It stops at f's first error.
func Decode(batches []byte, next int64, f func(Record) error) (int64, error) {
	var r record.Reader
	for len(batches) > 0 {
		batch, rest, err := record.Split(batches)
		if errors.Is(err, io.ErrUnexpectedEOF) {
			break // cut by the size limit of a read
		}
		if err != nil {
			return next, fmt.Errorf("read batch at offset %d: %w", next, err)
		}
		h, err := record.Check(batch, record.Limits{Sparse: true})
		if err != nil {
			return next, fmt.Errorf("read batch at offset %d: %w", next, err)
		}
		if err := decodeBatch(&r, &h, batch, f); err != nil {
			return next, err
		}
		batches, next = rest, h.LastOffset()+1
	}
	return next, nil
}

func decodeBatch(r *record.Reader, h *record.Header, batch []byte, f func(Record) error) error {
	out := Record{Offset: h.BaseOffset, ProducerID: h.ProducerID, ProducerEpoch: h.ProducerEpoch,
		Transactional: h.Transactional(), Control: h.Control()}
	if out.Control {
		if h.Count == 0 {
			return nil // compaction removed the marker
		}
		c, err := record.ParseControl(batch)
		if err != nil {
			return fmt.Errorf("read marker at offset %d: %w", h.BaseOffset, err)
		}
		out.Commit, out.CoordinatorEpoch = c.Marker == record.Commit, c.CoordinatorEpoch
		return f(out)
	}
	if err := r.Reset(batch); err != nil {
		return fmt.Errorf("read batch at offset %d: %w", h.BaseOffset, err)
	}
	var rec record.Record
	for r.Next(&rec) {
		out.Offset = rec.Offset
		out.Key, out.Value = bytes.Clone(rec.Key), bytes.Clone(rec.Value)
		if err := f(out); err != nil {
			return err
		}
	}
	if err := r.Err(); err != nil {
		return fmt.Errorf("read batch at offset %d: %w", h.BaseOffset, err)
	}
	return nil
}

// ErrNoPartition means that a Marker's partition was deleted. It counts as written.
var ErrNoPartition = errors.New("partition no longer exists")

// ErrMarkerFenced means that the producer already has a higher epoch in the partition, so
// the marker's transaction has ended.
var ErrMarkerFenced = errors.New("marker of an older producer epoch")

// Marker ends a transaction in one partition.
type Marker struct {
	Topic         string
	Partition     int32
	ProducerID    int64
	ProducerEpoch int16
	// CoordinatorEpoch is the leader epoch of the coordinator's partition. A partition
	// rejects a marker of an older coordinator.
	CoordinatorEpoch int32
	Commit           bool
	// Version is the transaction version, 1 or 2 (KIP-890). In version 2 a marker has a
	// higher epoch than the data before it.
	Version int16
}
