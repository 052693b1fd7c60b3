package builtin

import (
	"github.com/millrace/millrace/internal/calendar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// seen is the keys of which a row has passed within a time.
//
// One table with the last time of each key would have to be searched for keys to forget.
// Instead there is a table per stretch of event time as long as `within`, named by its
// end: at most one row of a key passes in a stretch, only neighbours matter to each
// other, and a table whose neighbours have gone by is dropped as a whole. The value of a
// key is when its row passed, from 1 on since the stretch's start; 0 says that none has.
type seen struct {
	within int64
	tables *statestore.Tables
	sel    []int32
	slots  []statestore.Slot
	pass   []int32

	// How many rows were asked for ahead, and repeated one, of late; see fresh.
	probed, repeated, skipped int
}

// first is the rows of a batch that pass, and notes them. They are decided in the order of
// the batch, of which only keys and event times are read. The slice is lent.
func (s *seen) first(b *columnar.Batch) ([]int32, error) {
	err := s.eachPane(b, s.decide)
	return s.pass, err
}

// stretches calls fn with each run of rows that lie in one stretch, and its start. What fn
// returns is collected in s.pass.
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

// decide is those of the rows sel that pass. All lie in the stretch from start on.
func (s *seen) decide(b *columnar.Batch, start int64, sel []int32) ([]int32, error) {
	end := start + s.within
	sel = s.without(end+s.within, b, s.without(start, b, sel))
	if len(sel) == 0 {
		return nil, nil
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

// without is those of the rows sel that repeat none which has passed in the stretch that
// ends at end. It writes into sel.
func (s *seen) without(end int64, b *columnar.Batch, sel []int32) []int32 {
	table := s.tables.Lookup(end)
	if table == nil || len(sel) == 0 {
		return sel
	}
	slots := s.scratchSlots(len(sel))
	table.FindAll((*statestore.Keys)(b.Keys), sel, slots)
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
	return rows
}

func (s *seen) scratchSlots(n int) []statestore.Slot {
	if cap(s.slots) < n {
		s.slots = make([]statestore.Slot, n+n/4)
	}
	return s.slots[:n]
}

// Asking for a row ahead costs a fraction of holding it; it pays if one in so many is dropped.
// Where it does not, a batch in so many finds out whether that has changed.
const (
	minHitRatio  = 8
	probeEvery   = 16
	probeHistory = 1 << 16 // what counts as of late
)

// fresh is a batch without the rows of which it is clear already that first will not let
// them pass, since they repeat one that has passed. In streams with many repetitions that is
// most of them, and they need not wait.
func (s *seen) prefilter(b *columnar.Batch) *columnar.Batch {
	if s.repeated*minHitRatio < s.probed && s.skipped < probeEvery {
		s.skipped++
		return b
	}
	_ = s.eachPane(b, func(b *columnar.Batch, start int64, sel []int32) ([]int32, error) {
		return s.without(start+s.within, b, s.without(start, b, sel)), nil
	})
	if s.probed > probeHistory {
		s.probed, s.repeated = s.probed/2, s.repeated/2
	}
	s.probed, s.repeated, s.skipped = s.probed+b.Len(), s.repeated+b.Len()-len(s.pass), 0
	return b.Select(s.pass)
}

// forget drops what no row from t on can repeat. The end of time says nothing about that: the
// input may grow before the next run.
func (s *seen) evict(t int64) {
	for t != columnar.MaxTime {
		end, found := s.tables.First()
		if !found || t < end+s.within {
			return
		}
		s.tables.Drop(end)
	}
}
