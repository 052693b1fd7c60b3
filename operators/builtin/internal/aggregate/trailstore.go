package aggregate

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/calendar"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/unpack"
	"github.com/millrace/millrace/statestore"
)

// trailStore persists a trail: each row's key, time and single-row partial aggregate. Rows
// are written at the end of an epoch, in one batch per state partition and pane:
//
//	version (1 byte, 1)
//	of each row: length of the rest (uvarint)
//	             key (length as uvarint, bytes); event time or number (varint)
//	             the functions' state, see partials
//	             of each count_distinct its element (length plus one, 0 for null, and the bytes)
//
// For time windows, a pane is an event-time interval and is dropped when no window reaches it. For
// count windows a key may be idle for years, so a pane holds rows written at about the same time;
// when most stored rows are obsolete, the live rows of the oldest pane are rewritten.
type trailStore struct {
	view   *statestore.View
	tables *statestore.Tables
	length int64 // of a pane: microseconds; 0 if the window is a number of rows
	// horizon is a time that no later window reaches. Panes that end by then are not written, since
	// the epoch would only drop them: in a quiet stream that would be a table for each row.
	horizon int64
	next    uint64
	unread  []int64 // panes stored before the restart, ascending

	current int64    // the pane of the pending rows
	pending [][]byte // unwritten rows, by state partition
	one     statekey.Builder

	read []trailRecord // loaded rows that event time has not reached yet, ascending

	sizes []int // for count windows: rows per pane, up to the current one
	all   int
	pos   columnar.Positions
}

const (
	trailVersion = 1
	// trailBatch is the target size of a stored batch; its changelog record must fit any broker's limit.
	trailBatch = 128 << 10
	// paneRows is the approximate pane size for count windows.
	paneRows = 1 << 16
	// State outlives a window by one pane, which is this fraction of it.
	panesPerWindow = 8
	shortestPane   = 1_000_000
)

// trailRecord is a stored row.
type trailRecord struct {
	partition int32
	at        int64
	key       []byte
	rest      unpack.Reader
	whole     []byte
}

var trailLayout = statestore.Layout{Words: 1, Blobs: 1}

func (s *trailStore) open(v *statestore.View, space uint8, w window.Trailing) (err error) {
	s.view = v
	if s.tables, err = v.Tables(space, trailLayout); err != nil {
		return err
	}
	s.unread = s.tables.Namespaces(nil)
	if !w.Rows {
		s.length = max(w.Size/panesPerWindow, shortestPane)
	}
	limit := int32(0)
	for _, p := range v.Partitions() {
		limit = max(limit, p)
	}
	s.pending = make([][]byte, limit+1)
	var key []byte
	for _, pane := range s.unread {
		t := s.tables.At(pane)
		for _, slot := range t.Slots(nil) {
			key = t.Key(key[:0], slot)
			if len(key) != 8 {
				return fmt.Errorf("trailing window state has an invalid batch key %x", key)
			}
			s.next = max(s.next, binary.BigEndian.Uint64(key)+1)
		}
	}
	return nil
}

// pane returns the beginning of the pane that holds an event time.
func (s *trailStore) pane(at int64) int64 { return calendar.FloorDiv(at, s.length) * s.length }

// add queues a row for the next flush.
func (s *trailStore) add(partition int32, at int64, row []byte) error {
	pane := s.current
	switch {
	case s.length > 0:
		if pane = s.pane(at); pane+s.length <= s.horizon {
			return nil
		}
	case len(s.sizes) == 0 || s.sizes[len(s.sizes)-1] >= paneRows:
		pane++
		s.sizes = append(s.sizes, 0)
	}
	if pane != s.current {
		if err := s.flush(); err != nil {
			return err
		}
		s.current = pane
	}
	if s.length == 0 {
		s.sizes[len(s.sizes)-1]++
		s.all++
	}
	b := s.pending[partition]
	if len(b) == 0 {
		b = append(b, trailVersion)
	}
	b = append(binary.AppendUvarint(b, uint64(len(row))), row...)
	s.pending[partition] = b
	if len(b) < trailBatch {
		return nil
	}
	return s.put(partition)
}

// put writes the pending rows of a state partition.
func (s *trailStore) put(partition int32) error {
	t := s.tables.At(s.current)
	slot, err := s.one.UpsertOne(t, partition, binary.BigEndian.AppendUint64(nil, s.next))
	s.next++
	if err == nil {
		err = t.SetBlob(slot, 0, s.pending[partition])
	}
	s.pending[partition] = s.pending[partition][:0]
	return err
}

// flush writes all pending rows.
func (s *trailStore) flush() error {
	for partition, rows := range s.pending {
		if len(rows) == 0 {
			continue
		}
		if err := s.put(int32(partition)); err != nil {
			return err
		}
	}
	return nil
}

// load appends copies of a pane's rows to dst, unordered.
func (s *trailStore) load(pane int64, dst []trailRecord) ([]trailRecord, error) {
	t := s.tables.At(pane)
	for _, slot := range t.Slots(nil) {
		src := unpack.Reader{Src: slices.Clone(t.Blob(slot, 0))}
		if version := src.Byte(); version != trailVersion {
			return nil, fmt.Errorf("trailing window state has version %d; this program reads version %d", version, trailVersion)
		}
		for len(src.Src) > 0 {
			r := trailRecord{partition: t.Partition(slot), whole: src.Bytes(src.Uvarint())}
			r.rest.Src = r.whole
			r.key = r.rest.Bytes(r.rest.Uvarint())
			r.at = r.rest.Varint()
			if err := cmp.Or(src.Err, r.rest.Err); err != nil {
				return nil, fmt.Errorf("trailing window state: %w", err)
			}
			dst = append(dst, r)
		}
	}
	return dst, nil
}

// loadUpTo loads the panes that start at or before the given time.
func (s *trailStore) loadUpTo(at int64) (err error) {
	for len(s.unread) > 0 && s.unread[0] <= at {
		if s.read, err = s.load(s.unread[0], s.read); err != nil {
			return err
		}
		s.unread = s.unread[1:]
		sortTrail(s.read)
	}
	return nil
}

func sortTrail(rows []trailRecord) {
	slices.SortFunc(rows, func(a, b trailRecord) int { return cmp.Compare(a.at, b.at) })
}

// readAll returns all stored rows of a count window, ascending.
func (s *trailStore) readAll() (rows []trailRecord, err error) {
	for _, pane := range s.unread {
		for ; len(s.sizes) > 0 && s.current+1 < pane; s.current++ {
			s.sizes = append(s.sizes, 0)
		}
		if rows, err = s.load(pane, rows); err != nil {
			return nil, err
		}
		s.sizes, s.current = append(s.sizes, len(rows)-s.all), pane
		s.all = len(rows)
	}
	s.unread = nil
	sortTrail(rows)
	return rows, nil
}

// compact rewrites the needed rows of the oldest panes while most stored rows are obsolete.
// live is the number of needed rows.
func (s *trailStore) compact(live int, needed func(r *trailRecord) bool) error {
	for len(s.sizes) > 1 && s.all > 2*live+paneRows {
		pane := s.current + 1 - int64(len(s.sizes))
		rows, err := s.load(pane, nil)
		if err != nil {
			return err
		}
		for i := range rows {
			if needed(&rows[i]) {
				if err := s.add(rows[i].partition, 0, rows[i].whole); err != nil {
					return err
				}
			}
		}
		s.tables.Drop(pane)
		s.all -= s.sizes[0]
		s.sizes = s.sizes[1:]
	}
	return s.flush()
}

// evict drops the panes that end at a time or before.
func (s *trailStore) evict(upTo int64) {
	for {
		pane, found := s.tables.First()
		if !found || pane+s.length > upTo {
			return
		}
		s.tables.Drop(pane)
		if len(s.unread) > 0 && s.unread[0] == pane {
			s.unread = s.unread[1:]
		}
	}
}

// positions assigns consecutive offsets to rows in processing order.
func (s *trailStore) positions(rows int) *columnar.Positions {
	next := int64(0)
	if n := len(s.pos.Offset); n > 0 {
		next = s.pos.Offset[n-1] + 1
	}
	s.pos.Offset = s.pos.Offset[:0]
	for i := range rows {
		s.pos.Offset = append(s.pos.Offset, next+int64(i))
	}
	return &s.pos
}

// appendMaybe appends bytes that may be nil.
func appendMaybe(dst, b []byte) []byte {
	if b == nil {
		return append(dst, 0)
	}
	return append(binary.AppendUvarint(dst, uint64(len(b))+1), b...)
}

// readMaybe reads what appendMaybe wrote.
func readMaybe(r *unpack.Reader) []byte {
	n := r.Uvarint()
	if n == 0 {
		return nil
	}
	return r.Bytes(n - 1)
}
