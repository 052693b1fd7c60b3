package builtin

import (
	"fmt"

	"github.com/millrace/millrace/internal/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// windows assigns event times to windows. A fixed grid divides time into panes, so
// assignment does not depend on when a pipeline starts. A tumbling window is one pane; a
// hopping window spans several, and one starts at each pane.
//
// A window and its state are identified by the label of its last pane: the end instant in
// UTC, or the local time at that instant in other zones.
type windows struct {
	grid     *calendar.Grid
	size     calendar.Period // of a window
	panes    int64           // per window
	steps    *steps          // of a cumulative window; else nil
	gap      int64           // session gap and pane length; else 0
	longest  int64           // of a session
	lateness int64           // microseconds
}

// firstEnd returns the exclusive end of the first window that contains t. It is monotonic
// and never overflows: it saturates at MaxTime.
func (w *windows) firstEnd(t int64) int64 {
	switch {
	case w.gap > 0:
		return max(t, t+1) // any later row may be another session's
	case w.steps == nil:
		return w.grid.EndAt(t)
	}
	return w.at(t).End
}

// at returns the pane that holds t, or the step of a cumulative window.
func (w *windows) at(t int64) calendar.Interval {
	s := w.grid.At(t)
	if w.steps != nil {
		return w.steps.at(s, t)
	}
	return s
}

// next returns the label of the window after the one with a label.
func (w windows) next(label int64) int64 {
	if w.steps != nil {
		return w.at(label).Label
	}
	return w.grid.Next(label, 1)
}

// end returns when the window with a label ends.
func (w windows) end(label int64) int64 {
	if w.steps != nil {
		return label
	}
	return w.grid.End(label)
}

// bounds returns when the window with a label begins and ends.
func (w windows) bounds(label int64) (start, end int64) {
	if w.steps != nil {
		return w.grid.At(label - 1).Start, label
	}
	return w.grid.End(w.grid.Next(label, -w.panes)), w.grid.End(label)
}

// inRange reports whether every window that contains t fits into int64.
func (w windows) inRange(t int64) bool {
	reach := (w.panes + 1) * w.grid.Longest()
	return t > columnar.MinTime+reach && t < columnar.MaxTime-reach-w.lateness
}

// due reports whether the window with a label is final at the watermark.
func (w windows) due(label, watermark int64) bool {
	return watermark == columnar.MaxTime || watermark >= w.end(label)+w.lateness
}

// unit returns a timestamp unit fine enough for all window bounds.
func (w windows) unit() columnar.Unit {
	if w.gap == 0 && w.grid.Whole(1000) && (w.steps == nil || w.steps.length%1000 == 0) {
		return columnar.Millisecond
	}
	return columnar.Microsecond
}

// String formats the windows for the state layout. It omits lateness, which may change
// under existing state.
func (w windows) String() string {
	if w.gap > 0 {
		return "session " + w.grid.String()
	}
	if w.steps != nil {
		return fmt.Sprintf("cumulative %s by %s", w.grid, w.steps)
	}
	if w.panes == 1 {
		return "tumbling " + w.grid.String()
	}
	return fmt.Sprintf("hopping %s by %s", w.size, w.grid)
}

// first returns the first pane of the window with a label.
func (w windows) first(label int64) int64 { return w.grid.Next(label, 1-w.panes) }
