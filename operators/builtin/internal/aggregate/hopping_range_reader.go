package aggregate

import (
	"bytes"
	"slices"
	"sort"

	"github.com/millrace/millrace/statestore"
)

// rangeReader reads several tables in parallel, in consecutive ranges of keys. Each table has a page of rows in memory,
// and a range ends where the earliest of these pages ends.
type rangeReader struct {
	readers  []*tableReader
	used     int    // the number of readers in use
	from, to []byte // the range of keys that is not yet read
	done     bool
	key      []byte
}

// tableReader holds the next rows of one table.
type tableReader struct {
	table  *statestore.Table
	skip   func(partition int32) bool
	cursor statestore.Cursor
	rest   []statestore.Slot // the unvisited rows of the cursor's page
	read   int               // the size of the page
	end    []byte            // the key after the page, or nil if no rows follow
	limit  int               // rows to read next
}

const (
	// rangeReaderBytes is about the size of all pages together.
	rangeReaderBytes = 4 << 20
	// firstPageRows is small because the size of a table's rows is not known yet.
	firstPageRows = 16
)

// open starts over with no tables, for the keys in [from, to).
func (s *rangeReader) open(from, to []byte) {
	s.used = 0
	s.from = from
	s.to = to
	s.done = false
}

// add includes a table, unless it is nil, without the partitions that skip selects.
func (s *rangeReader) add(t *statestore.Table, skip func(partition int32) bool) {
	if t == nil {
		return
	}
	if s.used == len(s.readers) {
		s.readers = append(s.readers, &tableReader{limit: firstPageRows})
	}
	r := s.readers[s.used]
	r.table = t
	r.skip = skip
	r.rest = nil
	r.read = 0
	r.end = []byte{}
	s.used++
}

// next visits the rows that each table has in the next range.
func (s *rangeReader) next(visit visitor) error {
	var end []byte
	readers := s.readers[:s.used]
	for _, r := range readers {
		// Refill a page when half of it is used. With n tables, waiting until it is empty would make the ranges n times
		// shorter.
		if r.end != nil && len(r.rest) <= r.read/2 {
			if err := r.fill(s.from, s.to, rangeReaderBytes/s.used); err != nil {
				return err
			}
		}
		if r.end != nil && (end == nil || bytes.Compare(r.end, end) < 0) {
			end = r.end
		}
	}
	s.from, s.done = end, end == nil
	for _, r := range readers {
		n, page := len(r.rest), r.cursor.Page
		if end != nil {
			n = countBefore(page, r.rest, end, &s.key)
		}
		slots := r.rest[:n]
		r.rest = r.rest[n:]
		if r.skip != nil {
			slots = slices.DeleteFunc(slots, func(s statestore.Slot) bool { return r.skip(page.Partition(s)) })
		}
		if len(slots) == 0 {
			continue
		}
		if err := visit(page, slots); err != nil {
			return err
		}
	}
	return nil
}

// fill reads a page of about the given size in bytes.
func (r *tableReader) fill(from, to []byte, size int) error {
	r.cursor.Open(r.table, statestore.Span{Partition: statestore.AllPartitions, From: from, To: to, Limit: r.limit})
	r.rest, r.end = nil, nil
	if !r.cursor.Next() {
		return r.cursor.Err()
	}
	r.rest, r.read = r.cursor.Slots, len(r.cursor.Slots)
	r.limit = max(1, r.read*size/r.cursor.Bytes())
	if !r.cursor.Last() {
		r.end = bytes.Clone(r.cursor.Rest())
	}
	return nil
}

// countBefore returns how many of the rows in slots, which are in key order, are before a key.
func countBefore(t *statestore.Table, slots []statestore.Slot, key []byte, buf *[]byte) int {
	return sort.Search(len(slots), func(i int) bool {
		*buf = t.Key((*buf)[:0], slots[i])
		return bytes.Compare(*buf, key) >= 0
	})
}
