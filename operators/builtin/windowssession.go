package builtin

import (
	"github.com/millrace/millrace/internal/calendar"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// planSessions plans session windows. Panes are as long as the gap, so a key's rows in one
// pane belong to one session.
func planSessions(v spec.Value) (windows, error) {
	gap, longest := v.Sub.Get("session"), v.Sub.Get("longest")
	for _, name := range []string{"offset", "zone"} {
		if given := v.Sub.Get(name); given.Set {
			return windows{}, spec.Errorf(given.Pos, "window", "a session begins with its first row, so %s does not apply", name)
		}
	}
	w := windows{panes: 1}
	var err error
	if w.gap, err = verb.Micros(gap); err != nil {
		return w, err
	}
	w.size = calendar.Period{Count: w.gap, Unit: calendar.Elapsed}
	if w.grid, err = calendar.NewGrid(w.size, calendar.Period{Unit: calendar.Elapsed}, nil); err != nil {
		return w, spec.Errorf(gap.Pos, "range", "%s", err)
	}
	w.longest = max(calendar.Day, 2*w.gap)
	if longest.Set {
		if w.longest, err = verb.Micros(longest); err != nil {
			return w, err
		}
		if w.longest < 2*w.gap {
			return w, spec.Errorf(longest.Pos, "range", "longest must be at least twice the gap, %s", calendar.Period{Count: 2 * w.gap, Unit: calendar.Elapsed})
		}
	}
	w.lateness, err = verb.Micros(v.Sub.Get("lateness"))
	return w, err
}
