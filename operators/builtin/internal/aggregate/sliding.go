package aggregate

import (
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// sliding builds hopping windows from panes one slide long. A row is looked up once, in its
// pane, instead of once per window that contains it.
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
// Only panes are state. The merges are kept in memory and rebuilt when missing, and of the
// suffixes only the current one is a table.
//
//  1. A pane that belongs to a final window takes no more rows.
//  2. All windows up to closed, which is also state, have been emitted. A pane is dropped
//     with its last window. If a later run finds a file with older data, the affected
//     windows are reopened with a table each.
//  3. Per-window state from before panesVersion is merged into its window and dropped with it.
type sliding struct {
	windowState
	old windowTables

	closed lastEmitted

	scratch  *statestore.View
	merged   *statestore.Tables // the tables below
	suffix   suffix
	split    int64            // the last pane of the suffixes
	reached  int64            // the last pane of the prefix
	elements *slidingElements // nil if no function keeps elements
	pairs    aggfunc.Merge
	names    []int64
}

// Tables in sliding.merged.
const (
	prefixTable = iota
	suffixTable
	resultTable
)

func (s *sliding) open(v *statestore.View) (err error) {
	if err := s.old.open(v, rowSpace, s.compute); err != nil {
		return err
	}
	if err := s.closed.open(v, 0); err != nil {
		return err
	}
	s.scratch = v.Scratch()
	s.split, s.reached = columnar.MinTime, columnar.MinTime
	layout := s.compute.layout
	layout.Words++ // for a savepoint's depth
	if s.merged, err = s.scratch.Tables(rowSpace, layout); err != nil {
		return err
	}
	s.suffix = suffix{view: s.scratch, tables: s.merged, layout: layout}
	if s.compute.elements == 0 {
		return nil
	}
	s.elements, err = newSlidingElements(s.scratch, s.compute, s.accs)
	return err
}

// discard frees the derived state.
func (s *sliding) discard() {
	if s.scratch != nil {
		s.scratch.Discard()
	}
}

// next returns the first window that has not been emitted and has rows.
func (s *sliding) next() (label int64, found bool) {
	pane, found := s.panes.rows.First()
	label = pane
	if s.closed.label != columnar.MinTime {
		label = max(label, s.windows.Grid.Next(s.closed.label, 1))
	}
	if old, more := s.old.rows.First(); more && (!found || old < label) {
		return old, true
	}
	return label, found
}

// reopened returns the already emitted windows that contain a pane.
func (s *sliding) reopened(pane int64) []int64 {
	s.names = s.names[:0]
	for label := pane; label <= s.closed.label && s.windows.First(label) <= pane; label = s.windows.Grid.Next(label, 1) {
		s.names = append(s.names, label)
	}
	return s.names
}

// needed reports whether a pane belongs to a window not yet emitted.
func (s *sliding) needed(pane int64) bool {
	return pane >= s.windows.First(s.windows.Grid.Next(s.closed.label, 1))
}

// advance emits the windows that are final at a watermark, by ascending end.
func (s *sliding) advance(watermark int64, out operators.Output, c *resultEmitter) error {
	for {
		label, found := s.next()
		if !found || !s.windows.Due(label, watermark) {
			break
		}
		if label <= s.closed.label {
			if err := c.emit(s.old.rows.At(label), label, s.accs, out); err != nil {
				return err
			}
			s.old.drop(label)
			continue
		}
		result, err := s.merge(label)
		if err != nil {
			return err
		}
		if err := c.emit(result, label, s.accs, out); err != nil {
			return err
		}
		if err := s.close(label); err != nil {
			return err
		}
	}
	return s.closed.save()
}

// merge returns the table of a window's results.
func (s *sliding) merge(label int64) (*statestore.Table, error) {
	first := s.windows.First(label)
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
	for _, more := range []*statestore.Table{s.merged.Lookup(prefixTable), s.old.rows.Lookup(label)} {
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
	return result, s.elements.count(s.panes, &s.old, s.labels(s.elements.entered, label), label, result)
}

// flip builds a new suffix from the panes first to last, and empties the prefix.
func (s *sliding) flip(first, last int64) error {
	s.merged.Drop(prefixTable)
	s.suffix.reset()
	s.split = last
	panes := s.labels(s.windows.Grid.Next(first, -1), last)
	slices.Reverse(panes)
	return s.extendSuffix(panes)
}

// slide makes the suffix begin at the pane first, and the prefix end at last.
func (s *sliding) slide(first, last int64) error {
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
func (s *sliding) extendSuffix(panes []int64) error {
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
func (s *sliding) labels(behind, upTo int64) []int64 {
	s.names = s.panes.rows.Between(behind+1, upTo, s.names[:0])
	return s.names
}

// add merges one table into another, without elements.
func (s *sliding) add(into, from *statestore.Table) error {
	m, err := s.locate(into, from)
	if err != nil {
		return err
	}
	return s.compute.merge(s.accs, m)
}

// locate pairs each row of from with a row of into.
func (s *sliding) locate(into, from *statestore.Table) (*aggfunc.Merge, error) {
	m := &s.pairs
	m.Into.Table, m.From.Table = into, from
	m.Src = from.Slots(m.Src[:0])
	return m, m.Locate()
}

// close drops what no later window needs.
func (s *sliding) close(label int64) error {
	s.closed.label = label
	s.old.drop(label)
	for {
		pane, found := s.panes.rows.First()
		if !found || s.needed(pane) {
			break
		}
		if s.elements != nil {
			if err := s.elements.move(s.panes, pane, -1); err != nil {
				return err
			}
		}
		s.panes.drop(pane)
	}
	return nil
}
