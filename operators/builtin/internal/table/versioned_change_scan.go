package table

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// changeScan does the work of a changeIndex for pending changes that do not fit in memory. The changes are stored in
// order of time, so one pass answers the lookups of a whole batch. The pass stops at the batch's latest event time.
type changeScan struct {
	floor  []byte // no stored key is below floor; a scan starts there to skip the deleted keys
	cursor statestore.Cursor

	keys   NetChanges // used only to give each distinct key of a batch an index
	chosen []choice   // by index in keys
	byTime []int      // indexes into the selected rows, sorted by event time
	wanted statekey.Builder
	rows   []int // by wanted change: the index of the row that it is for
	key    []byte
}

// choice is the change that a scan has chosen for a key so far.
type choice struct {
	change
	found bool
}

// open opens the cursor on the changes whose keys are below to.
func (s *changeScan) open(later *statestore.Table, to []byte, limit int) *statestore.Cursor {
	s.cursor.Open(later, statestore.Span{Partition: statestore.AllPartitions, From: s.floor, To: to, Limit: limit})
	return &s.cursor
}

// each calls fn for the changes to the keys of b whose stored keys are below to, in order of time.
func (s *changeScan) each(later *statestore.Table, b *columnar.Batch, to []byte, fn func(c change, chosen *choice)) error {
	s.keys.Reset()
	s.keys.Add(b, b.Keys, b.Keys)
	s.chosen = append(s.chosen[:0], make([]choice, s.keys.Len())...)
	s.wanted.Reset()
	c := s.open(later, to, 0)
	for c.Next() {
		for _, slot := range c.Slots {
			s.key = c.Page.Key(s.key[:0], slot)
			if k := s.keys.Find(columnar.HashKey(s.key[changeOrder:]), s.key[changeOrder:]); k >= 0 {
				fn(decodeChange(s.key, 0), &s.chosen[k])
			}
		}
	}
	return c.Err()
}

// want adds the chosen change of key k to s.wanted, the changes to fetch. It reports whether the key has a chosen
// change.
func (s *changeScan) want(k int32) bool {
	if s.chosen[k].found {
		order := s.chosen[k].order()
		s.wanted.Add(s.keys.Keys.Partition[k], order[:], s.keys.Keys.Key(k))
	}
	return s.chosen[k].found
}

// validAt is changeIndex.validAt for the rows sel of b, at their event times. It sets only the
// slots of rows that have such a change.
func (s *changeScan) validAt(later *statestore.Table, b *columnar.Batch, sel []int32, slots []statestore.Slot) error {
	if len(sel) == 0 {
		return nil
	}
	timeOf := func(n int) int64 { return b.EventTime[sel[n]] }
	s.byTime, s.rows = s.byTime[:0], s.rows[:0]
	for n := range sel {
		s.byTime = append(s.byTime, n)
	}
	slices.SortFunc(s.byTime, func(m, n int) int { return cmp.Compare(timeOf(m), timeOf(n)) })
	open, last := s.byTime, timeOf(s.byTime[len(sel)-1])
	answerThrough := func(t int64) {
		for ; len(open) > 0 && timeOf(open[0]) <= t; open = open[1:] {
			if i := sel[open[0]]; s.want(s.keys.Find(b.Keys.Hash[i], b.Keys.Key(i))) {
				s.rows = append(s.rows, open[0])
			}
		}
	}
	err := s.each(later, b, statestore.AfterPrefix(timeKey(last)), func(c change, chosen *choice) {
		answerThrough(c.time - 1)
		*chosen = choice{c, true}
	})
	if err != nil {
		return err
	}
	answerThrough(last)
	keys, all, found := s.wanted.Args()
	if err := later.Fetch(keys, all, found); err != nil {
		return err
	}
	for i, n := range s.rows {
		slots[n] = found[i]
	}
	return nil
}

// lastRead calls fn with the change that has the highest offset, for each key of b that has one.
func (s *changeScan) lastRead(later *statestore.Table, b *columnar.Batch, fn func(statestore.Slot)) error {
	err := s.each(later, b, nil, func(c change, chosen *choice) {
		if !chosen.found || c.offset > chosen.offset {
			*chosen = choice{c, true}
		}
	})
	if err != nil {
		return err
	}
	for k := range int32(len(s.chosen)) {
		s.want(k)
	}
	keys, all, found := s.wanted.Args()
	if err := later.Fetch(keys, all, found); err != nil {
		return err
	}
	for _, slot := range found {
		fn(slot)
	}
	return nil
}

// sampleRows is the number of changes that size reads to estimate the size of all changes.
const sampleRows = 64

// size estimates the bytes that all changes would take in memory, with their index.
func (s *changeScan) size(later *statestore.Table) (int64, error) {
	const rowBytes = 96 // header, words, and the table's own index
	rows, bytes := 0, 0
	c := s.open(later, nil, sampleRows)
	for c.Next() {
		for _, slot := range c.Slots {
			s.key = c.Page.Key(s.key[:0], slot)
			rows, bytes = rows+1, bytes+len(s.key)+len(c.Page.Blob(slot, 0))+rowBytes+indexedChangeBytes+indexedKeyBytes
		}
	}
	if rows < sampleRows {
		return int64(bytes), c.Err()
	}
	return int64(bytes/rows) * int64(later.Estimate()), c.Err()
}

// timeKey returns the prefix of the stored keys of the changes at time t.
func timeKey(t int64) []byte { return binary.BigEndian.AppendUint64(nil, columnar.OrderedInt64(t)) }
