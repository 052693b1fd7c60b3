package aggregate

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/unpack"
	"github.com/millrace/millrace/statestore"
)

// trailStore is the layout for rows that all fit in a trail. Rows are written at the end of an epoch,
// in one batch per state partition and pane, so a row costs no state key:
//
//	version (1 byte, 1)
//	of each row: length of the rest (uvarint)
//	             key (length as uvarint, bytes)
//	             entry, see trailRecord
//
// For time windows, a pane is an event-time interval and is dropped when no window reaches it. For
// count windows a key may be idle for years, so a pane holds rows written at about the same time;
// when most stored rows are obsolete, the live rows of the oldest pane are rewritten.
type trailStore struct {
	tables *statestore.Tables
	length int64 // the length of a pane in microseconds; 0 if the window is a number of rows
	// horizon is a time that no later window reaches. Panes that end by then are not written, since the same epoch
	// would drop them. In a sparse stream that would cost a table for each row.
	horizon int64
	next    uint64

	current int64    // the pane of the pending rows
	pending [][]byte // unwritten rows, by state partition
	one     statekey.Builder

	sizes []int // for count windows: rows per pane, up to the current one
	all   int

	partitions []int32
	removeSpan statestore.Span // the part of removePane that removeBatches has not yet removed
	removePane int64
	cursor     statestore.Cursor
	slots      []statestore.Slot
	records    []trailRecord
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

var trailLayout = statestore.Layout{Words: 1, Blobs: 1}

func (s *trailStore) open(v *statestore.View, space uint8, w window.Trailing) (err error) {
	if !w.Rows {
		s.length = max(w.Size/panesPerWindow, shortestPane)
	}
	s.partitions, s.removePane = v.Partitions(), columnar.MinTime
	s.pending = make([][]byte, slices.Max(s.partitions)+1)
	s.tables, err = v.Paged(space, trailLayout)
	return err
}

// paneOf returns the beginning of the pane that holds an event time.
func paneOf(at, length int64) int64 { return calendar.FloorDiv(at, length) * length }

// dropPanes drops the panes that end at a time or before.
func dropPanes(panes *statestore.Tables, length, upTo int64) {
	for pane, found := panes.First(); found && pane+length <= upTo; pane, found = panes.First() {
		panes.Drop(pane)
	}
}

// load passes all rows to fn, a batch at a time, until it fails. It must precede add.
func (s *trailStore) load(fn func([]trailRecord) error) error {
	for _, pane := range s.tables.Namespaces(nil) {
		rows := 0
		err := s.read(pane, func(batch []trailRecord) error {
			rows += len(batch)
			return fn(batch)
		})
		if err != nil {
			return err
		}
		if s.length > 0 {
			continue
		}
		for ; len(s.sizes) > 0 && s.current+1 < pane; s.current++ {
			s.sizes = append(s.sizes, 0)
		}
		s.sizes = append(s.sizes, rows)
		s.current = pane
		s.all += rows
	}
	return nil
}

// read is like load for one pane.
func (s *trailStore) read(pane int64, fn func([]trailRecord) error) error {
	c := &s.cursor
	var key []byte
	for c.Open(s.tables.At(pane), statestore.Span{Partition: statestore.AllPartitions}); c.Next(); {
		for _, slot := range c.Slots {
			if key = c.Page.Key(key[:0], slot); len(key) != 8 {
				return fmt.Errorf("trailing window state has an invalid batch key %x", key)
			}
			s.next = max(s.next, binary.BigEndian.Uint64(key)+1)
			if err := s.decode(c.Page, slot, fn); err != nil {
				return err
			}
		}
	}
	return c.Err()
}

// decode passes the rows of a batch to fn, which may keep their bytes.
func (s *trailStore) decode(t *statestore.Table, slot statestore.Slot, fn func([]trailRecord) error) error {
	src := unpack.Reader{Src: slices.Clone(t.Blob(slot, 0))}
	if version := src.Byte(); version != trailVersion {
		return fmt.Errorf("trailing window state has version %d; this program reads version %d", version, trailVersion)
	}
	for s.records = s.records[:0]; len(src.Src) > 0; {
		row := unpack.Reader{Src: src.Bytes(src.Uvarint())}
		r := trailRecord{partition: t.Partition(slot), key: row.Bytes(row.Uvarint())}
		r.entry = row.Src
		r.at = row.Varint()
		if err := cmp.Or(src.Err, row.Err); err != nil {
			return fmt.Errorf("trailing window state: %w", err)
		}
		s.records = append(s.records, r)
	}
	return fn(s.records)
}

// removeBatches removes a few batches and passes each to fn. It reports false if there was none.
func (s *trailStore) removeBatches(fn func([]trailRecord) error) (bool, error) {
	const batches = 8
	for {
		pane, found := s.tables.First()
		if !found {
			return false, nil
		}
		if pane != s.removePane {
			s.removePane, s.removeSpan = pane, statestore.Span{Partition: s.partitions[0], Limit: batches}
		}
		t := s.tables.At(pane)
		var err error
		if s.slots, err = t.FetchRange(s.removeSpan, s.slots[:0]); err != nil {
			return false, err
		}
		if n := len(s.slots); n > 0 {
			s.removeSpan.From = statestore.After(t.Key(nil, s.slots[n-1]))
			for _, slot := range s.slots {
				if err := cmp.Or(s.decode(t, slot, fn), t.Remove(slot)); err != nil {
					return false, err
				}
			}
			return true, nil
		}
		if next := slices.Index(s.partitions, s.removeSpan.Partition) + 1; next < len(s.partitions) {
			s.removeSpan.Partition, s.removeSpan.From = s.partitions[next], nil
		} else {
			s.tables.Drop(pane)
		}
	}
}

// write is a trailWriter.
func (s *trailStore) write(keys *columnar.Keys, row int32, at int64, entry []byte) error {
	return s.add(keys.Partition[row], keys.Key(row), at, entry)
}

// add queues a row for the next flush.
func (s *trailStore) add(partition int32, key []byte, at int64, entry []byte) error {
	pane := s.current
	switch {
	case s.length > 0:
		if pane = paneOf(at, s.length); pane+s.length <= s.horizon {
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
	var buf [binary.MaxVarintLen64]byte
	keyLen := binary.AppendUvarint(buf[:0], uint64(len(key)))
	b = binary.AppendUvarint(b, uint64(len(keyLen)+len(key)+len(entry)))
	b = append(append(append(b, keyLen...), key...), entry...)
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

// compact rewrites the needed rows of the oldest panes while most stored rows are obsolete.
// live is the number of needed rows.
func (s *trailStore) compact(live int, needed func(r *trailRecord) bool) error {
	for len(s.sizes) > 1 && s.all > 2*live+paneRows {
		pane := s.current + 1 - int64(len(s.sizes))
		err := s.read(pane, func(batch []trailRecord) error {
			for i := range batch {
				if r := &batch[i]; needed(r) {
					if err := s.add(r.partition, r.key, r.at, r.entry); err != nil {
						return err
					}
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
		s.tables.Drop(pane)
		s.all -= s.sizes[0]
		s.sizes = s.sizes[1:]
	}
	return s.flush()
}
