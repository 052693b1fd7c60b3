package statestore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"time"
)

// errStale is wrapped by Position.Fresh.
var errStale = errors.New("checkpoint is too old to replay from")

// Position is the changelog position that a state partition's checkpoint covers.
type Position struct {
	// Offset is the next changelog offset to replay: everything below it is in
	// the checkpoint.
	Offset int64
	Epoch  uint64    // the last committed epoch that the checkpoint includes
	Time   time.Time // wall time of the checkpoint, for Fresh; kept to the microsecond
	Meta   []byte    // opaque engine data; see Task.SetMeta
}

// Fresh returns errStale if replaying the changelog from p is unsafe. After the
// tombstone retention (delete.retention.ms), compaction may have removed a tombstone
// that the checkpoint lacks, which would resurrect a deleted key. The partition must
// then be wiped and restored from the start. A quarter of the retention is reserved for
// clock skew. A position that far in the future is stale too.
func (p Position) Fresh(now time.Time, tombstoneRetention time.Duration) error {
	limit := tombstoneRetention - tombstoneRetention/4
	if age := now.Sub(p.Time); age > limit || age < -limit {
		return fmt.Errorf("%w: it was taken at %s, %s from now, and the changelog keeps tombstones for %s; restore from the start",
			errStale, p.Time.UTC().Format(time.RFC3339), age.Round(time.Second), tombstoneRetention)
	}
	return nil
}

// Assembling reports whether Restore has seen only a part of a large entry. A checkpoint must not be
// taken then, because a replay from its position would lack that part.
func (t *Task) Assembling() bool {
	for _, v := range t.views {
		if len(v.assembly.content)+len(v.assembly.broken) > 0 {
			return true
		}
	}
	return false
}

// SetMeta replaces the Meta of a partition's position, and keeps the slice. It is stored with the next write of any kind
// to the partition, so it can describe the rows that eviction or an unfinished checkpoint has written ahead of the position.
func (t *Task) SetMeta(partition int32, meta []byte) { t.meta[partition] = meta }

// writeMeta writes the positions of some partitions again, if their Meta has changed.
func (t *Task) writeMeta(w entryWriter, partitions []int32) error {
	for _, partition := range partitions {
		meta, set := t.meta[partition]
		if p, ok := t.positions[partition]; ok && set && !bytes.Equal(p.Meta, meta) {
			if err := t.writePosition(w, partition, p); err != nil {
				return err
			}
		}
	}
	return nil
}

// writePosition writes a position, with the partition's latest Meta.
func (t *Task) writePosition(w entryWriter, partition int32, p Position) error {
	p.Meta = t.meta[partition]
	t.positions[partition] = p // if the write fails, the store writes no more
	return w.Set(append(appendPartition(nil, partition), positionMark), appendPosition(nil, p), nil)
}

// The record of a position in Pebble: version(1)=1, offset(8), epoch(8),
// microseconds(8), all big endian, then Meta.
const (
	positionVersion = 1
	positionSize    = 1 + 8 + 8 + 8
)

func appendPosition(dst []byte, p Position) []byte {
	dst = append(dst, positionVersion)
	dst = binary.BigEndian.AppendUint64(dst, uint64(p.Offset))
	dst = binary.BigEndian.AppendUint64(dst, p.Epoch)
	dst = binary.BigEndian.AppendUint64(dst, uint64(p.Time.UnixMicro()))
	return append(dst, p.Meta...)
}

func parsePosition(b []byte) (Position, error) {
	if len(b) < positionSize || b[0] != positionVersion {
		return Position{}, fmt.Errorf("%w: position of %d bytes", errRecord, len(b))
	}
	return Position{
		Offset: int64(binary.BigEndian.Uint64(b[1:])),
		Epoch:  binary.BigEndian.Uint64(b[9:]),
		Time:   time.UnixMicro(int64(binary.BigEndian.Uint64(b[17:]))),
		Meta:   append([]byte(nil), b[positionSize:]...),
	}, nil
}
