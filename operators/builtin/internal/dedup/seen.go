package dedup

import (
	"slices"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// seen tracks the keys for which a row has passed recently.
//
// A single table would have to be scanned for expired keys. Instead there is one table per
// pane of length `within`, named by its end. At most one row per key passes in a pane and
// only adjacent panes interact, so old panes are dropped whole. A key's value is 1 + the
// offset of its row's time in the pane; 0 means that none has passed.
type seen struct {
	within int64
	tables *statestore.Tables
	rising bool // no row will be earlier than those that first has seen, so it evicts as it goes
	sel    []int32
	slots  []statestore.Slot
	pass   []int32

	// Recent statistics of prefilter.
	probed, repeated, skipped int
}

// first returns and records the rows that pass, deciding in batch order. It reads only keys
// and event times. The result is valid until the next call.
func (s *seen) first(b *columnar.Batch) ([]int32, error) {
	err := s.eachPane(b, s.decide)
	return s.pass, err
}

// eachPane calls fn for each run of rows in one pane and collects the results in s.pass.
func (s *seen) eachPane(b *columnar.Batch, fn func(b *columnar.Batch, start int64, sel []int32) ([]int32, error)) error {
	s.pass, s.sel = s.pass[:0], s.sel[:0]
	start := int64(0)
	run := func() error {
		if len(s.sel) == 0 {
			return nil
		}
		rows, err := fn(b, start, s.sel)
		s.pass = append(s.pass, rows...)
		return err
	}
	for i := range b.Selected() {
		if t := b.EventTime[i]; len(s.sel) == 0 || t < start || t >= start+s.within {
			if err := run(); err != nil {
				return err
			}
			start, s.sel = calendar.FloorDiv(t, s.within)*s.within, s.sel[:0]
		}
		s.sel = append(s.sel, i)
	}
	return run()
}

// decide returns the rows of sel that pass. All must be in the pane that begins at start.
func (s *seen) decide(b *columnar.Batch, start int64, sel []int32) ([]int32, error) {
	if s.rising {
		s.evict(start)
	}
	end := start + s.within
	sel, err := s.without(b, sel, start, end+s.within)
	if err != nil || len(sel) == 0 {
		return nil, err
	}
	table, slots := s.tables.At(end), s.scratchSlots(len(sel))
	if err := table.Upsert((*statestore.Keys)(b.Keys), sel, slots); err != nil {
		return nil, err
	}
	words, rows := table.Words(), sel[:0]
	for j, i := range sel {
		if at := &words[slots[j]]; *at == 0 {
			*at = uint64(b.EventTime[i]-start) + 1
			rows = append(rows, i)
		}
	}
	return rows, nil
}

// without removes from sel, in place, the duplicates of rows that passed in the panes with the given ends.
func (s *seen) without(b *columnar.Batch, sel []int32, ends ...int64) (_ []int32, err error) {
	for _, end := range ends {
		if sel, err = s.withoutPane(b, sel, end); err != nil {
			return nil, err
		}
	}
	return sel, nil
}

func (s *seen) withoutPane(b *columnar.Batch, sel []int32, end int64) ([]int32, error) {
	table := s.tables.Lookup(end)
	if table == nil || len(sel) == 0 {
		return sel, nil
	}
	slots := s.scratchSlots(len(sel))
	if err := table.Fetch((*statestore.Keys)(b.Keys), sel, slots); err != nil {
		return nil, err
	}
	words, rows := table.Words(), sel[:0]
	for j, i := range sel {
		if slot := slots[j]; slot > 0 && words[slot] > 0 {
			passed := end - s.within + int64(words[slot]) - 1
			if apart := b.EventTime[i] - passed; apart > -s.within && apart < s.within {
				continue
			}
		}
		rows = append(rows, i)
	}
	return rows, nil
}

func (s *seen) scratchSlots(n int) []statestore.Slot {
	s.slots = slices.Grow(s.slots[:0], n)
	return s.slots[:n]
}

// Probing a row costs a fraction of buffering it, and pays off if one row in minHitRatio is
// dropped. Otherwise prefilter skips probeEvery batches between samples.
const (
	minHitRatio  = 8
	probeEvery   = 16
	probeHistory = 1 << 16 // rows that count as recent
)

// prefilter removes known duplicates from a batch so that they need not be buffered. In
// repetitive streams that is most rows.
func (s *seen) prefilter(b *columnar.Batch) (*columnar.Batch, error) {
	if s.repeated*minHitRatio < s.probed && s.skipped < probeEvery {
		s.skipped++
		return b, nil
	}
	err := s.eachPane(b, func(b *columnar.Batch, start int64, sel []int32) ([]int32, error) {
		return s.without(b, sel, start, start+s.within)
	})
	if s.probed > probeHistory {
		s.probed, s.repeated = s.probed/2, s.repeated/2
	}
	s.probed += b.Len()
	s.repeated = s.repeated + b.Len() - len(s.pass)
	s.skipped = 0
	return b.Select(s.pass), err
}

// evict drops the panes that no row from t on can duplicate, except at the end of input,
// which may grow before the next run.
func (s *seen) evict(t int64) {
	for t != columnar.MaxTime {
		end, found := s.tables.First()
		if !found || t < end+s.within {
			return
		}
		s.tables.Drop(end)
	}
}
