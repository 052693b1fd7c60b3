package journal

import (
	"strconv"

	"github.com/google/uuid"
)

// Key identifies the log that an entry belongs to.
type Key struct {
	TopicID   [16]byte
	Partition int32
}

// String returns "topic id/partition".
func (k Key) String() string {
	return uuid.UUID(k.TopicID).String() + "/" + strconv.Itoa(int(k.Partition))
}

// Record collects the entries of one round. The zero value is empty and ready to use.
type Record struct {
	buf   []byte
	count uint32
}

// Add copies batches into a new entry and returns the copy, which the caller may patch
// until its next call. base is the log end offset before the batches.
func (r *Record) Add(id Key, epoch int32, base int64, batches []byte) []byte {
	r.entry(entryBatches, id, epoch, base, len(batches))
	r.buf = append(r.buf, batches...)
	return r.buf[len(r.buf)-len(batches):]
}

// Void adds an entry that makes replay skip all earlier entries of a log.
func (r *Record) Void(id Key) { r.entry(entryVoid, id, -1, -1, 0) }

// Empty reports whether the record has no entries.
func (r *Record) Empty() bool { return r.count == 0 }

// SizeWith returns the bytes buffered so far plus those of an entry for batches.
func (r *Record) SizeWith(batches []byte) int { return len(r.buf) + entryHeader + len(batches) }

// Cap returns the capacity of the record's buffer.
func (r *Record) Cap() int { return cap(r.buf) }

// Reset empties the record and keeps its buffer.
func (r *Record) Reset() {
	r.buf, r.count = r.buf[:0], 0
}

// entry begins an entry.
func (r *Record) entry(kind entryKind, id Key, epoch int32, base int64, size int) {
	if len(r.buf) == 0 {
		r.buf = append(r.buf, make([]byte, recordHeader)...)
	}
	r.buf = appendEntryHeader(r.buf, kind, id, epoch, base, size)
	r.count++
}

// Remove deletes all entries of the given logs.
func (r *Record) Remove(logs map[Key]bool) {
	if r.count == 0 {
		return
	}
	payload, count := r.buf[recordHeader:], r.count
	r.buf, r.count = r.buf[:recordHeader], 0
	// Compact the buffer in place.
	_ = walkEntries(payload, count, func(e journalEntry, at int) error { // we encoded them, so they parse
		if !logs[e.log] {
			r.buf = append(r.buf, payload[at-entryHeader:at+len(e.batches)]...)
			r.count++
		}
		return nil
	})
}
