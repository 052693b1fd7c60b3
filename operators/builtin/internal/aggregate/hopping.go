package aggregate

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// hopping builds hopping windows from panes one slide long. A row is looked up once, in its
// pane, instead of once per window that contains it.
//
// Only panes are state, and a window is their merge. twoStacks computes it while the panes and its own
// tables fit in memory, and paneMerge otherwise.
//
//  1. A pane that belongs to a final window takes no more rows.
//  2. All windows up to closed, which is stored too, have been emitted. A pane is dropped
//     with its last window. If a later run finds a file with older data, the affected
//     windows are reopened with a table each.
//  3. Per-window state from before panesVersion is merged into its window and dropped with it.
type hopping struct {
	windowState
	view         *statestore.View
	wholeWindows windowTables // windows with a table of their own; see invariants 2 and 3
	closed       *lastEmitted

	stacks    *twoStacks // nil until needed
	paged     *paneMerge // nil until needed
	spilled   int64      // windows that contain this pane or an earlier pane do not use stacks
	evictions uint64     // the tables' evictions when findSpilled last ran
	parts     []windowPart
	labelBuf  []int64
}

func (s *hopping) open(v *statestore.View) (err error) {
	if err := s.wholeWindows.open(v.Paged, rowSpace, s.compute); err != nil {
		return err
	}
	if s.closed, err = openLastEmitted(v, 0); err != nil {
		return err
	}
	s.view = v
	s.spilled = columnar.MinTime
	s.evictions = math.MaxUint64
	return s.catchUp()
}

// catchUp marks as emitted the windows that some state partitions have emitted, if the other partitions have no rows in
// these windows.
func (s *hopping) catchUp() error {
	behind := slices.DeleteFunc(slices.Clone(s.view.Partitions()), func(p int32) bool { return s.closed.has(p, s.closed.highest) })
	for _, pane := range s.panes.rows.Between(columnar.MinTime, s.closed.highest, nil) {
		if found, err := partitionsIn(s.panes.rows.At(pane), behind); len(found) > 0 || err != nil {
			return err
		}
	}
	s.closed.reach(s.closed.highest)
	return s.closed.save()
}

func (s *hopping) discard() {
	s.discardStacks()
	s.discardPaged()
}

func (s *hopping) discardStacks() {
	if s.stacks != nil {
		s.stacks.scratch.Discard()
		s.stacks = nil
	}
}

func (s *hopping) discardPaged() {
	if s.paged != nil {
		s.paged.scratch.Discard()
		s.paged = nil
	}
}

// next returns the first window that has not been emitted and has rows.
func (s *hopping) next() (label int64, found bool) {
	pane, found := s.panes.rows.First()
	label = pane
	if s.closed.lowest != columnar.MinTime {
		label = max(label, s.windows.Grid.Next(s.closed.lowest, 1))
	}
	if old, more := s.wholeWindows.rows.First(); more && (!found || old < label) {
		return old, true
	}
	return label, found
}

// reopened returns the windows that contain a pane, and that some partition has emitted.
func (s *hopping) reopened(pane int64) []int64 {
	s.labelBuf = s.labelBuf[:0]
	for label := pane; label <= s.closed.highest && s.windows.First(label) <= pane; label = s.windows.Grid.Next(label, 1) {
		s.labelBuf = append(s.labelBuf, label)
	}
	return s.labelBuf
}

// emitted returns the given rows whose state partitions have already emitted the window.
func (s *hopping) emitted(label int64, keys *columnar.Keys, rows []int32) []int32 {
	if label <= s.closed.lowest {
		return rows
	}
	return slices.DeleteFunc(slices.Clone(rows), func(row int32) bool { return !s.closed.has(keys.Partition[row], label) })
}

// needed reports whether a pane belongs to a window not yet emitted.
func (s *hopping) needed(pane int64) bool {
	return s.closed.lowest == columnar.MinTime || pane >= s.windows.First(s.windows.Grid.Next(s.closed.lowest, 1))
}

// advance emits the windows that are final at a watermark, by ascending end.
func (s *hopping) advance(watermark int64, out operators.Output, c *resultEmitter) error {
	s.findSpilled()
	if s.stacks != nil && s.view.Pressed() {
		s.spill(s.stacks.reached)
	}
	err := s.closeDue(watermark, s.next, func(label int64) error {
		if err := s.emitWindow(label, out, c); err != nil {
			return err
		}
		return s.close(label)
	})
	return cmp.Or(s.closed.save(), err)
}

// findSpilled looks for tables that are partly on disk, if anything has been evicted since its last call.
func (s *hopping) findSpilled() {
	evictions := s.panes.evictions() + s.wholeWindows.evictions()
	if evictions == s.evictions {
		return
	}
	s.evictions = evictions
	for _, tables := range [...]*windowTables{s.panes, &s.wholeWindows} {
		s.labelBuf = tables.rows.Namespaces(s.labelBuf[:0])
		for _, label := range s.labelBuf {
			if tables.partial(label) {
				s.spill(label)
			}
		}
	}
}

// spill frees the stacks. Windows use paneMerge until the given pane has left them.
func (s *hopping) spill(pane int64) {
	s.spilled = max(s.spilled, pane)
	s.discardStacks()
}

// emitWindow emits a window in the cheapest way that memory allows.
func (s *hopping) emitWindow(label int64, out operators.Output, c *resultEmitter) error {
	if label <= s.closed.lowest {
		return s.emit(label, s.wholeWindows.rows.At(label), out, c)
	}
	if label > s.closed.highest && s.windows.First(label) > s.spilled {
		result, err := s.merge(label)
		if err == nil {
			return s.emit(label, result, out, c)
		} else if !errors.Is(err, statestore.ErrMemory) {
			return err
		}
		s.spill(label)
	}
	return s.emitPages(label, out, c)
}

// merge returns the table of a window's results, or ErrMemory.
func (s *hopping) merge(label int64) (result *statestore.Table, err error) {
	if s.stacks == nil {
		s.discardPaged()
		if s.stacks, err = newTwoStacks(s.view, s.windowState, &s.wholeWindows); err != nil {
			return nil, err
		}
	}
	return s.stacks.merge(label)
}

// emitPages emits a window without holding all its keys.
func (s *hopping) emitPages(label int64, out operators.Output, c *resultEmitter) (err error) {
	if s.paged == nil {
		if s.paged, err = newPaneMerge(s.view, s.windowState); err != nil {
			return err
		}
	}
	var skip func(int32) bool
	if label <= s.closed.highest {
		skip = func(p int32) bool { return s.closed.has(p, label) }
	}
	s.parts = append(s.parts[:0], windowPart{tables: &s.wholeWindows, label: label})
	s.labelBuf = s.panes.rows.Between(s.windows.First(label), label, s.labelBuf[:0])
	for _, pane := range s.labelBuf {
		s.parts = append(s.parts, windowPart{s.panes, pane, skip})
	}
	return s.closing.walkPages(label, 0, s.paged.pages(label, s.parts), func(t *statestore.Table, slots []statestore.Slot) error {
		return c.emit(t, label, slots, s.results, out)
	})
}

// close drops what no later window needs.
func (s *hopping) close(label int64) error {
	s.closed.reach(label)
	s.wholeWindows.drop(label)
	for {
		pane, found := s.panes.rows.First()
		if !found || s.needed(pane) {
			return s.view.Drop(countingSpace)
		}
		if s.stacks != nil {
			if err := s.stacks.leave(pane); errors.Is(err, statestore.ErrMemory) {
				s.spill(label)
			} else if err != nil {
				return err
			}
		}
		s.panes.drop(pane)
	}
}
