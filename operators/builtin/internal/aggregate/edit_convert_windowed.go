package aggregate

import (
	"cmp"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// convert converts the state of a windowed aggregate. a is an instance that is not open.
func (a *aggregate) convert(v *converter) error {
	w, paned := a.windows, a.windows.Panes > 1 || a.windows.Steps != nil
	windowStart := func(label int64) int64 { return w.Grid.End(w.Grid.Next(label, -w.Panes)) }
	paneStart := func(label int64) int64 { return w.Grid.End(w.Grid.Next(label, -1)) }
	if w.Steps != nil {
		paneStart = func(label int64) int64 { return w.At(label - 1).Start }
	}
	covered := v.coverageByStart(windowStart)
	if w.Gap > 0 {
		covered = sessionCoverage
	}
	err := v.groups(rowSpace, covered)
	switch {
	case err != nil:
	case paned:
		err = v.groups(paneSpace, v.coverageByStart(paneStart))
	case a.filled && v.was.elements < paneSpace:
		err = v.convertCarried(windowStart)
	case w.Gap == 0:
		v.claimed[paneSpace] = true // drops the keys that an earlier version with fill has carried over
	}
	if err != nil {
		return err
	}
	// Stored early results are not copied, since they have the old columns. A paused distinct count starts over.
	if err := v.copyUnclaimed(func(ns int64) bool { return ns != countingSpace && (paned || ns != emittedSpace) }); err != nil || a.early == nil {
		return err
	}
	if err := a.Open(&operators.Context{State: v.To}); err != nil {
		return err
	}
	return cmp.Or(a.early.assumeEmitted(v), a.Close(), v.Step())
}

// coverageByStart returns the coverageFunc for windows or panes. start returns the time at which the window or pane
// with a label begins.
func (v *converter) coverageByStart(start func(label int64) int64) coverageFunc {
	last, begins := columnar.MinTime, columnar.MinTime
	return func(label int64, _, replayed group) coverage {
		if label != last {
			last, begins = label, start(label)
		}
		if replayed.table != nil && begins >= v.Since {
			return allRows
		}
		return someRows
	}
}

// sessionCoverage is the coverageFunc for session fragments. The start of a session can depend on any earlier row, so
// no replayed fragment is known to be complete. Also, `longest` can have cut the replay's sessions at other times.
func sessionCoverage(_ int64, old, replayed group) coverage {
	if replayed.table != nil && replayed.words()[spanStart] > old.words()[spanStart] {
		return foreignRows
	}
	return someRows
}

// convertCarried converts the keys that `fill` has carried over to the next window. Their results are repeated without
// a mask, so a masked call gets no state unless that state certainly covers a complete window.
func (v *converter) convertCarried(start func(label int64) int64) error {
	f, err := v.open(paneSpace, v.was.carriedLayout(), v.now.carriedLayout())
	if err != nil {
		return err
	}
	return v.eachRow(f, func(_ int64, to, old, replayed group) error {
		last := old.words()[v.was.lastWord()]
		to.words()[v.now.lastWord()] = last
		found := replayed.table != nil && replayed.words()[v.now.lastWord()] == last
		complete := found && start(int64(last)) >= v.Since
		for i, from := range v.from {
			k := &v.now.calls[i]
			if from != nil && k.nullWhenMasked() && from.late == operator.Accepted { // its result may be partial
				continue
			}
			if from != nil {
				if err := copyCall(to, k, old, from); err != nil {
					return err
				}
				continue
			}
			if whole := complete && !k.skipsRows; !whole {
				v.lack = max(v.lack, operator.LacksUnreplayed)
				if !found || k.nullWhenMasked() {
					continue
				}
			}
			if err := copyCall(to, k, replayed, k); err != nil {
				return err
			}
		}
		return nil
	})
}

// assumeEmitted marks all open windows, so that each key retracts the result that its state gives now.
func (e *earlyTumbling) assumeEmitted(*converter) error {
	for label, sources := range e.sources {
		for p, source := range sources {
			if source != fromStored {
				continue
			}
			if err := e.emitted.Put(int32(p), emittedSpace, markKey(label), e.mark(label)); err != nil {
				return err
			}
		}
	}
	return nil
}

// assumeEmitted stores the present result of each open session as its emitted row.
func (e *earlySessions) assumeEmitted(v *converter) error {
	return v.eachPage(e.panes.rows, func(pane int64, page *statestore.Table, slots []statestore.Slot) error {
		own, err := v.found.FetchFrom(e.panes.rows.At(pane), page, slots)
		if err != nil {
			return err
		}
		clear(e.done)
		if err := e.emitChains(pane, own, discarded{}); err != nil {
			return err
		}
		return e.flush(discarded{})
	})
}

// discarded is an output that nothing reads.
type discarded struct{ operators.Output }

func (discarded) Emit(*columnar.Batch) error             { return nil }
func (discarded) RowError(*columnar.Batch, int32, error) {}
