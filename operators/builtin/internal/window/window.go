// Package window assigns event times to tumbling, hopping, cumulative and session windows, and reads
// the `window` mapping of the verbs that have one. It keeps no state: an operator stores a window's
// contents under its label.
package window

import (
	"fmt"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// Assigner assigns event times to windows. A fixed grid divides time into panes, so
// assignment does not depend on when a pipeline starts. A tumbling window is one pane; a
// hopping window spans several, and one starts at each pane.
//
// A window and its state are identified by the label of its last pane: the end instant in
// UTC, or the local time at that instant in other zones.
type Assigner struct {
	Grid     *calendar.Grid
	Size     calendar.Period // of a window
	Panes    int64           // per window
	Steps    *steps          // of a cumulative window; else nil
	Gap      int64           // session gap and pane length; else 0
	Longest  int64           // of a session
	Lateness int64           // microseconds
}

// FirstEnd returns the exclusive end of the first window that contains t. It is monotonic
// and never overflows: it saturates at MaxTime.
func (w *Assigner) FirstEnd(t int64) int64 {
	switch {
	case w.Gap > 0:
		return max(t, t+1) // any later row may be another session's
	case w.Steps == nil:
		return w.Grid.EndAt(t)
	}
	return w.At(t).End
}

// Timing returns that of an operator whose rows count only in their own windows.
func (w *Assigner) Timing() *operators.Timing {
	t := &operators.Timing{FirstEnd: w.FirstEnd, Lateness: w.Lateness, Hold: w.Lateness, Gap: w.Gap}
	if w.Gap == 0 { // where a session begins can depend on any earlier row
		t.Reach, t.Grid = w.Panes*w.Grid.Longest(), w.gridID()
	}
	if w.Gap == 0 && w.Steps == nil {
		t.FirstStart = func(at int64) int64 {
			start, _ := w.Bounds(w.At(at).Label)
			return start
		}
	}
	return t
}

// At returns the pane that holds t, or the step of a cumulative window.
func (w *Assigner) At(t int64) calendar.Interval {
	s := w.Grid.At(t)
	if w.Steps != nil {
		return w.Steps.at(s, t)
	}
	return s
}

// Next returns the label of the window after the one with a label.
func (w Assigner) Next(label int64) int64 {
	if w.Steps != nil {
		return w.At(label).Label
	}
	return w.Grid.Next(label, 1)
}

// End returns when the window with a label ends.
func (w Assigner) End(label int64) int64 {
	if w.Steps != nil {
		return label
	}
	return w.Grid.End(label)
}

// Bounds returns when the window with a label begins and ends.
func (w Assigner) Bounds(label int64) (start, end int64) {
	if w.Steps != nil {
		return w.Grid.At(label - 1).Start, label
	}
	return w.Grid.End(w.Grid.Next(label, -w.Panes)), w.Grid.End(label)
}

// SharesStarts reports whether several windows can begin at one time, because the zone's clock skips their starts.
func (w Assigner) SharesStarts() bool { return w.Panes > 1 && w.Grid.CanSkip() }

// EndOf returns the end of the tumbling or hopping window that begins at start. SharesStarts must be false.
func (w Assigner) EndOf(start int64) int64 {
	return w.Grid.End(w.Grid.Next(w.Grid.At(start).Label, w.Panes-1))
}

// inRange reports whether every window that contains t fits into int64.
func (w Assigner) inRange(t int64) bool {
	reach := (w.Panes + 1) * w.Grid.Longest()
	return t > columnar.MinTime+reach && t < columnar.MaxTime-reach-w.Lateness
}

// Due reports whether the window with a label is final at the watermark.
func (w Assigner) Due(label, watermark int64) bool {
	return watermark == columnar.MaxTime || watermark >= w.End(label)+w.Lateness
}

// Unit returns a timestamp unit fine enough for all window bounds.
func (w Assigner) Unit() columnar.Unit {
	if w.Gap == 0 && w.Grid.Whole(1000) && (w.Steps == nil || w.Steps.length%1000 == 0) {
		return columnar.Millisecond
	}
	return columnar.Microsecond
}

// Layout describes the windows for the state layout.
func (w Assigner) Layout() statelayout.Window {
	switch {
	case w.Gap > 0:
		return statelayout.Window{Kind: statelayout.Session, Size: statelayout.Micros(w.Gap)}
	case w.Steps != nil:
		return statelayout.Window{Kind: statelayout.Cumulative, Grid: statelayout.GridOf(w.Grid), Step: w.Steps.layout()}
	case w.Panes == 1:
		return statelayout.Window{Kind: statelayout.Tumbling, Grid: statelayout.GridOf(w.Grid)}
	}
	return statelayout.Window{Kind: statelayout.Hopping, Size: statelayout.PeriodOf(w.Size), Grid: statelayout.GridOf(w.Grid)}
}

// gridID returns the operators.Timing.Grid of fixed windows. Rewind points are stored under it, so it must not change.
// It is only compared, and never shown.
func (w Assigner) gridID() string {
	if w.Steps != nil {
		return fmt.Sprintf("cumulative %s by %s", w.Grid, w.Steps)
	}
	if w.Panes == 1 {
		return "tumbling " + w.Grid.String()
	}
	return fmt.Sprintf("hopping %s by %s", w.Size, w.Grid)
}

// TakeOverUTC completes a plan whose layout is final, if its windows are in local hours. Earlier releases ran
// those on UTC's grid, and the windows that such state has open finish there.
func (w Assigner) TakeOverUTC(plan *operators.Plan) {
	if w.Grid == nil || w.Grid.UTC() == nil {
		return
	}
	utc := w
	utc.Grid = w.Grid.UTC()
	former := plan.StateLayout
	former.Window = utc.Layout()
	plan.Timing.FormerLayout = &former
	plan.ReadsLayout = func(stored statelayout.Layout) error {
		if !stored.Equal(former) {
			return plan.StateLayout.Mismatch(stored)
		}
		return nil
	}
	plan.Timing.KeepFormer = func(latest int64) {
		if latest != columnar.MinTime {
			latest = utc.Grid.Next(utc.Grid.EndAt(latest), w.Panes-1)
		}
		w.Grid.KeepUTCUntil(latest)
	}
}

// First returns the first pane of the window with a label.
func (w Assigner) First(label int64) int64 { return w.Grid.Next(label, 1-w.Panes) }
