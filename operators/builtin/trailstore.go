package builtin

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/calendar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/unpack"
	"github.com/millrace/millrace/statestore"
)

// trailStore is what state keeps of a trail: of each row its key, when it was, and the
// state of the functions over it alone. Rows are written in batches, one per state partition
// and pane, at the end of an epoch:
//
//	version (1 byte, 1)
//	of each row: length of the rest (uvarint)
//	             key (length as uvarint, bytes); event time or number (varint)
//	             the functions' state, see states
//	             of each count_distinct its element (length plus one, 0 for null, and the bytes)
//
// A pane is a stretch of event time and is dropped when no window reaches it. Where windows
// are numbers of rows, a key may be silent for years: there a pane is the rows that were
// written at about one time, and when most of what is stored is of no use, what is left of the
// oldest pane is written again.
type trailStore struct {
	view   *statestore.View
	tables *statestore.Tables
	length int64 // of a pane: microseconds; 0 if the window is a number of rows
	next   uint64
	unread []int64 // panes of an earlier life, ascending

	current int64    // the pane of the rows that wait for the end of the epoch
	pending [][]byte // they, by state partition
	one     statekey.Builder

	read []trailRecord // rows of panes that have been read and that time has not reached, ascending

	sizes []int // where the window is a number of rows: those in each pane, up to the current one
	all   int
	pos   columnar.Positions
}

const (
	trailVersion = 1
	// trailBatch is how large a batch becomes, about: a record of the changelog has to get
	// through every log.
	trailBatch = 128 << 10
	// paneRows is how many rows a pane has that is no stretch of time, about.
	paneRows = 1 << 16
	// panesPerWindow: state is kept for so much longer than the window.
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

func (s *trailStore) open(v *statestore.View, space uint8, w trailingWindow) (err error) {
	s.view = v
	if s.tables, err = v.Tables(space, trailLayout); err != nil {
		return err
	}
	s.unread = s.tables.Namespaces(nil)
	if !w.rows {
		s.length = max(w.size/panesPerWindow, shortestPane)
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

// pane is the beginning of the pane that holds an event time.
func (s *trailStore) pane(at int64) int64 { return calendar.FloorDiv(at, s.length) * s.length }

// add takes a row for the end of the epoch.
func (s *trailStore) add(partition int32, at int64, row []byte) error {
	pane := s.current
	switch {
	case s.length > 0:
		pane = s.pane(at)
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

// put writes the waiting rows of a state partition.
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

// settle writes what waits.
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

// load appends the rows of a pane to dst, in no order. They keep their memory.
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

// reach reads the panes that begin up to a time.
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

// readAll is the rows of all panes, ascending, where the window is a number of rows.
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

// tidy writes what is needed of the oldest panes again, as long as little of all is. live is
// how many rows are needed.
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

// forget drops the panes that end at a time or before.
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

// positions number rows that are handled in this order.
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

// readMaybe is what appendMaybe wrote.
func readMaybe(r *unpack.Reader) []byte {
	n := r.Uvarint()
	if n == 0 {
		return nil
	}
	return r.Bytes(n - 1)
}
