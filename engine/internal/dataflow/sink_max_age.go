package dataflow

import (
	"slices"
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

// withoutOldRows returns b without the rows that are older than the sink's max_age, and counts those. The age is judged
// only here, so a row that has reached an outbox is delivered however long that takes.
func (s *sinkInput) withoutOldRows(b *columnar.Batch) *columnar.Batch {
	if s.node.MaxAge == 0 || b.EventTime == nil {
		return b
	}
	oldest := time.Now().Add(-s.node.MaxAge).UnixMicro()
	s.recent = s.recent[:0]
	for row := range b.Selected() {
		if b.EventTime[row] >= oldest || s.isTombstone(row) {
			s.recent = append(s.recent, row)
		}
	}
	s.stats.TooOld.Add(int64(b.Len() - len(s.recent)))
	return b.Select(s.recent)
}

// isTombstone reports whether a row stands for a forwarded tombstone, which has no event time.
func (s *sinkInput) isTombstone(row int32) bool {
	if s.node.Forwards == nil {
		return false
	}
	_, found := slices.BinarySearch(s.chain.forwarding.tombstones, row)
	return found
}
