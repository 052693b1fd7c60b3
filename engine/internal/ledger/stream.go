package ledger

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/tablerows"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// The words of an entry in a stream's ledger. The entry's key is the hash of a row and its event time, 8 bytes little
// endian.
const (
	copiesWritten = iota
	copiesSeen    // copies of the row in the end-of-input flush whose number is seenIn
	eventTime     // MaxTime if unknown
	seenIn        // the number of an end-of-input flush, or 0
	streamWords
)

// Stream is the ledger of a stream's sink: the provisional rows that v0.4.0 or an earlier release has written there. No
// run adds to it. A stream cannot retract these rows, but the sink must not get them twice.
type Stream struct {
	entries
	salt     uint64 // changes the hash of every row
	rows     tablerows.Encoder
	keys     statestore.Keys
	outdated []connector.ProvisionalRows // see TakeOutdated

	// earliest is the earliest event time that Expire has kept in its last complete pass. keeps is the same for the pass
	// that is under way.
	earliest, keeps int64
}

// Stream returns the ledger of a stream's sink. A row matches only the entries that were made with the same salt.
func (b *Book) Stream(name string, salt uint64) *Stream {
	return &Stream{entries: b.entries(streamSpace, name), salt: salt, earliest: columnar.MinTime, keeps: columnar.MaxTime}
}

// Filter returns b without the rows that the sink already has.
func (s *Stream) Filter(b *columnar.Batch) (*columnar.Batch, error) {
	if !s.inherited {
		return b, nil
	}
	s.book.mu.Lock()
	defer s.book.mu.Unlock()
	s.encode(b)
	t := s.family.At(s.ns)
	s.slots = slices.Grow(s.slots[:0], len(s.sel))[:len(s.sel)]
	if err := t.Fetch(&s.keys, s.sel, s.slots); err != nil {
		return nil, err
	}
	lacking, j := make([]int32, 0, b.Len()), -1
	for row := range b.Selected() {
		j++
		has := s.slots[j] != 0
		if has {
			var err error
			if has, err = s.match(t, j, eventTimeOf(b, row)); err != nil {
				return nil, err
			}
		}
		if !has {
			lacking = append(lacking, row)
		}
	}
	return b.Select(lacking), nil
}

// match pairs the row with key i with one of the sink's copies, and returns false if none is left. A final row uses its
// copy up. A provisional row only marks it as seen.
func (s *Stream) match(t *statestore.Table, i int, at int64) (bool, error) {
	var slot [1]statestore.Slot
	if err := t.Upsert(&s.keys, s.sel[i:i+1], slot[:]); err != nil {
		return false, err
	}
	entry := t.Words()[slot[0]:]
	switch copies, flush := entry[copiesWritten], s.book.endFlush; {
	case flush != 0:
		if entry[seenIn] != flush {
			entry[seenIn], entry[copiesSeen] = flush, 0
		}
		seen := entry[copiesSeen]
		entry[copiesSeen], entry[eventTime] = min(seen+1, copies), uint64(at)
		return seen < copies, nil
	case copies > 1:
		entry[copiesWritten]--
		return true, nil
	default:
		return copies == 1, t.Remove(slot[0])
	}
}

// eventTimeOf returns a row's event time, or MaxTime if that is unknown. An error row has the failed row's time in a column.
func eventTimeOf(b *columnar.Batch, row int32) int64 {
	if b.EventTime != nil {
		return b.EventTime[row]
	}
	if b.Schema == dsl.ErrorSchema {
		if times := b.Cols[b.Schema.Index("time")]; times != nil && !times.IsNull(int(row)) {
			return columnar.Int64s(times)[row]
		}
	}
	return columnar.MaxTime
}

// encode sets s.keys to the keys of the selected rows, and s.sel to the indexes of all these keys.
func (s *Stream) encode(b *columnar.Batch) {
	s.rows.Rows(b)
	s.resetKeys()
	for i := range b.Selected() {
		h := s.rows.Hash[i]
		if b.EventTime != nil { // the event time tells equal rows of different windows apart
			h = bits.RotateLeft64(h, 32) ^ uint64(b.EventTime[i])*0x9e3779b97f4a7c15
		}
		s.addKey(h ^ s.salt)
	}
}

func (s *Stream) resetKeys() {
	k := &s.keys
	s.sel = s.sel[:0]
	k.Off = append(k.Off[:0], 0)
	k.Data = k.Data[:0]
	k.Hash = k.Hash[:0]
	k.Partition = k.Partition[:0]
}

func (s *Stream) addKey(rowHash uint64) {
	k := &s.keys
	k.Data = binary.LittleEndian.AppendUint64(k.Data, rowHash)
	h := columnar.HashKey(k.Data[len(k.Data)-8:])
	s.sel = append(s.sel, int32(len(k.Hash)))
	k.Off = append(k.Off, int32(len(k.Data)))
	k.Hash = append(k.Hash, h)
	k.Partition = append(k.Partition, columnar.PartitionOf(h, s.book.partitions))
}

// Add adds entries for provisional rows whose event times are unknown. rows holds the number of copies, by hash.
func (s *Stream) Add(rows map[uint64]int) error {
	for h, copies := range rows {
		s.resetKeys()
		s.addKey(h)
		t := s.family.At(s.ns)
		var slot [1]statestore.Slot
		if err := t.Upsert(&s.keys, s.sel, slot[:]); err != nil {
			return err
		}
		entry := t.Words()[slot[0]:]
		entry[copiesWritten] = uint64(copies)
		entry[eventTime] = uint64(columnar.MaxTime)
		s.inherited = true
	}
	return nil
}

// Reconcile ends an end-of-input flush. It forgets the rows that the flush did not repeat, and returns their
// number: the sink holds them, but a single run over the input would not have written them. It stops when
// the epoch is full, and must be called in the following epochs until it is done.
func (s *Stream) Reconcile() (outdated int64, done bool, err error) {
	done, err = s.sweep(streamWords, func(page *statestore.Table, at statestore.Slot) (sweepAction, error) {
		entry, seen := page.Words()[at:], uint64(0)
		if entry[seenIn] == s.book.endFlush {
			seen = entry[copiesSeen]
		}
		outdated += s.outdate(page, at, entry[copiesWritten]-seen)
		switch {
		case seen == 0:
			return remove, nil
		case !s.book.keepTags:
			entry[seenIn], entry[copiesSeen] = 0, 0
		case seen == entry[copiesWritten]:
			return keep, nil
		}
		entry[copiesWritten] = seen
		return rewrite, nil
	})
	return outdated, done, err
}

// Expire replaces Reconcile in a pipeline whose input is no longer bounded. It forgets the rows behind the watermark, and
// returns their number.
func (s *Stream) Expire(watermark int64) (outdated int64, done bool, err error) {
	if watermark <= s.earliest {
		return 0, true, nil
	}
	done, err = s.sweep(streamWords, func(page *statestore.Table, at statestore.Slot) (sweepAction, error) {
		entry := page.Words()[at:]
		if t := int64(entry[eventTime]); t >= watermark {
			s.keeps = min(s.keeps, t)
			return keep, nil
		}
		outdated += s.outdate(page, at, entry[copiesWritten])
		return remove, nil
	})
	if done {
		s.earliest = s.keeps
		s.keeps = columnar.MaxTime
		s.pass = pass{}
	}
	return outdated, done, err
}

// outdate queues copies of an entry's row for TakeOutdated, and returns their number.
func (s *Stream) outdate(page *statestore.Table, at statestore.Slot, copies uint64) int64 {
	if copies > 0 {
		var key [8]byte
		s.outdated = append(s.outdated, connector.ProvisionalRows{Hash: binary.LittleEndian.Uint64(page.Key(key[:0], at)), Count: copies})
	}
	return int64(copies)
}

// TakeOutdated returns the rows that Reconcile and Expire have forgotten since the last call.
func (s *Stream) TakeOutdated() (rows []connector.ProvisionalRows) {
	rows, s.outdated = s.outdated, nil
	return rows
}
