package aggregate

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// twoStacks computes consecutive hopping windows from panes that are whole in memory.
//
// A window is the merge of its panes. The two-stacks algorithm needs three merges per window, however
// many panes it has: each older pane is merged with all newer ones up to a split (the suffixes), and
// the panes after the split form one running merge (the prefix). A window is one suffix plus the
// prefix. When the suffixes run out, the prefix's panes become new ones.
//
//	panes        1   2   3   4 | 5   6
//	suffixes   1-4 2-4 3-4   4 |
//	prefix                     | 5-6          the window of panes 3 to 6 is 3-4 and 5-6
//
// The merges are derived from state, and exist only in memory. Only the current suffix is a table; see suffix.
type twoStacks struct {
	windowState
	wholeWindows *windowTables // the windows that have tables of their own

	view     *statestore.View
	scratch  *statestore.View
	merged   *statestore.Tables // prefixTable, suffixTable and resultTable
	suffix   suffix
	before   int64            // the last pane before the first window; an emptied pane can still be on disk
	split    int64            // the last pane of the suffixes
	reached  int64            // the last pane of the prefix
	elements *hoppingElements // nil if no function keeps elements
	pairs    aggfunc.Merge
	labelBuf []int64
}

// Tables in twoStacks.merged.
const (
	prefixTable = iota
	suffixTable
	resultTable
)

func newTwoStacks(v *statestore.View, state windowState, old *windowTables) (s *twoStacks, err error) {
	s = &twoStacks{windowState: state, wholeWindows: old, view: v, scratch: v.Scratch(), split: columnar.MinTime, reached: columnar.MinTime}
	layout := s.compute.layout
	layout.Words++ // for a savepoint's depth
	if s.merged, err = s.scratch.Tables(rowSpace, layout); err != nil {
		return nil, err
	}
	s.suffix = suffix{view: s.scratch, tables: s.merged, layout: layout}
	if s.compute.elements > 0 {
		s.elements, err = newHoppingElements(s.scratch, s.compute, s.accs)
	}
	return s, err
}

// merge returns the table of a window's results. It returns statestore.ErrMemory if that takes too much
// memory, and s must then be discarded.
func (s *twoStacks) merge(label int64) (*statestore.Table, error) {
	if label == s.reached { // the window closes in steps
		return s.merged.At(resultTable), nil
	}
	first := s.windows.First(label)
	if s.reached == columnar.MinTime {
		s.before = s.windows.Grid.Next(first, -1)
	}
	if first > s.split {
		if err := s.flip(first, label); err != nil {
			return nil, err
		}
	} else if err := s.slide(first, label); err != nil {
		return nil, err
	}
	s.reached = label
	result := s.merged.At(resultTable)
	if err := result.CopyFrom(s.suffix.table()); err != nil {
		return nil, err
	}
	for _, more := range []*statestore.Table{s.merged.Lookup(prefixTable), s.wholeWindows.rows.Lookup(label)} {
		if more == nil {
			continue
		}
		if err := s.add(result, more); err != nil {
			return nil, err
		}
	}
	if s.elements == nil {
		return result, nil
	}
	for _, pane := range s.labels(max(s.elements.entered, s.before), label) {
		if err := cmp.Or(s.elements.move(s.panes, pane, 1), s.fits()); err != nil {
			return nil, err
		}
	}
	return result, s.elements.count(s.wholeWindows, label, result)
}

// flip builds a new suffix from the panes first to last, and empties the prefix.
func (s *twoStacks) flip(first, last int64) error {
	s.merged.Drop(prefixTable)
	s.suffix.reset()
	s.split = last
	panes := s.labels(s.windows.Grid.Next(first, -1), last)
	slices.Reverse(panes)
	return s.extendSuffix(panes)
}

// slide makes the suffix begin at the pane first, and the prefix end at last.
func (s *twoStacks) slide(first, last int64) error {
	again, err := s.suffix.dropBefore(first)
	if err == nil {
		err = s.extendSuffix(again)
	}
	if err != nil {
		return err
	}
	prefix := s.merged.At(prefixTable)
	for _, pane := range s.labels(s.reached, last) {
		if err := s.add(prefix, s.panes.rows.At(pane)); err != nil {
			return err
		}
	}
	return nil
}

// extendSuffix merges earlier panes into the suffix, newest first.
func (s *twoStacks) extendSuffix(panes []int64) error {
	for _, pane := range panes {
		m, err := s.locate(s.suffix.table(), s.panes.rows.At(pane))
		if err == nil {
			err = s.suffix.save(pane, m.From.Table, m.Src, m.Dst)
		}
		if err == nil {
			err = s.compute.merge(s.accs, m)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// labels returns the non-empty panes in (behind, upTo].
func (s *twoStacks) labels(behind, upTo int64) []int64 {
	s.labelBuf = s.panes.rows.Between(behind+1, upTo, s.labelBuf[:0])
	return s.labelBuf
}

// add merges one table into another, without elements.
func (s *twoStacks) add(into, from *statestore.Table) error {
	m, err := s.locate(into, from)
	if err != nil {
		return err
	}
	return s.compute.merge(s.accs, m)
}

// locate pairs each row of from with a row of into.
func (s *twoStacks) locate(into, from *statestore.Table) (*aggfunc.Merge, error) {
	if err := s.fits(); err != nil {
		return nil, err
	}
	m := &s.pairs
	m.Into.Table, m.From.Table = into, from
	m.Src = from.Slots(m.Src[:0])
	return m, m.Locate()
}

// fits returns statestore.ErrMemory if memory is short, so that the merged tables should be freed.
func (s *twoStacks) fits() error {
	if s.view.Pressed() {
		return statestore.ErrMemory
	}
	return nil
}

// leave forgets a pane that is about to be dropped.
func (s *twoStacks) leave(pane int64) error {
	if s.elements == nil || pane <= s.before {
		return nil
	}
	return s.elements.move(s.panes, pane, -1)
}
