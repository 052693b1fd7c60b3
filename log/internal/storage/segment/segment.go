// Package segment encodes and decodes the files of a partition: segments of record
// batches, their indexes, the checkpoint, and the checksummed frame around every small
// file. It has no locks or goroutines and knows nothing of logs or disks.
//
// docs/internals/storage-format.md describes the formats.
package segment

import (
	"fmt"
	"strconv"
	"strings"
)

// Suffixes of a segment's files. All but the log file are caches.
const (
	LogSuffix      = ".log"       // record batches as received
	IndexSuffix    = ".index"     // offset index; only rolled segments have index files
	TimesSuffix    = ".timeindex" // time index
	AbortedSuffix  = ".txnindex"  // aborted transactions; absent if there are none
	SnapshotSuffix = ".snapshot"  // producer state before the segment's first record
)

// Info summarizes a segment.
type Info struct {
	Base    int64 // base offset
	End     int64 // offset after the last batch
	Size    int64 // bytes visible to readers
	MaxMs   int64 // highest timestamp, or -1
	FirstMs int64 // wall clock at the first append; 0 while empty
	LastMs  int64 // wall clock at the last append
	Aborted int   // entries in the index of aborted transactions
}

// Add accounts for an appended batch.
func (s *Info) Add(end, sizeBytes, maxMs, nowMs int64) {
	if s.Size == 0 {
		s.FirstMs = nowMs
	}
	s.End = end
	s.Size += sizeBytes
	s.LastMs = nowMs
	s.MaxMs = max(s.MaxMs, maxMs)
}

// NewestMs returns the highest record timestamp, capped at the time of the last append so
// that a future timestamp cannot keep a segment forever.
func (s *Info) NewestMs() int64 {
	if s.MaxMs >= 0 {
		return min(s.LastMs, s.MaxMs)
	}
	return s.LastMs
}

// Name returns a segment's file name without suffix: its base offset, padded to twenty
// digits so that names sort like offsets.
func Name(base int64) string { return fmt.Sprintf("%020d", base) }

// ParseName splits a file's name into base offset and suffix.
func ParseName(name string) (base int64, suffix string, ok bool) {
	digits, rest, found := strings.Cut(name, ".")
	if !found || len(digits) != 20 {
		return 0, "", false
	}
	base, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || base < 0 {
		return 0, "", false
	}
	suffix = "." + rest
	switch suffix {
	case LogSuffix, IndexSuffix, TimesSuffix, AbortedSuffix, SnapshotSuffix:
		return base, suffix, true
	}
	return 0, "", false
}
