package window

import (
	"cmp"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// MaxOverlap limits the hopping windows per row: a day in steps of ten seconds.
const MaxOverlap = 8640

// Endless is a `longest` that cuts no session, in microseconds: a hundred years.
const Endless = 100 * 365 * calendar.Day

// Fields declares the `window` mapping.
var Fields = []spec.Field{
	{Name: "tumbling", Type: spec.Period, Doc: "consecutive windows of this length, such as `90s`, `1h`, `1d`, `1w` (from Monday), `1mo` or `1y`", Example: "1m"},
	{Name: "hopping", Type: spec.Mapping, Doc: "overlapping windows; a row counts in every window that contains it", Fields: []spec.Field{
		{Name: "size", Type: spec.Period, Required: true, Doc: "length of a window, a multiple of slide", Example: "10m"},
		{Name: "slide", Type: spec.Period, Required: true, Doc: "distance between the starts of windows; by the local clock if the size is in days or weeks", Example: "1m"},
	}},
	{Name: "cumulative", Type: spec.Mapping, Doc: "growing windows: each step emits one row per key, covering everything since the window's start", Fields: []spec.Field{
		{Name: "size", Type: spec.Period, Required: true, Doc: "length of a whole window", Example: "1d"},
		{Name: "step", Type: spec.Period, Required: true, Doc: "how often results are emitted, counted from the window's start", Example: "1m"},
	}},
	{Name: "session", Type: spec.Duration, Min: "1us", Doc: "session windows with this inactivity gap. A session starts with its first row and ends one gap after its last", Example: "30m"},
	{Name: "longest", Type: spec.Duration, Doc: "the maximum length of a final session, accurate to one gap; at least twice the gap. Without it, only a gap ends a session", Example: "12h"},
	trailingFields[0],
	trailingFields[1],
	trailingFields[2],
	trailingFields[3],
	{Name: "offset", Type: spec.Period, Default: "0s", Doc: "shifts the start of windows: `6h` starts days at 06:00, `6d` starts weeks on Sunday", Example: "6h"},
	{Name: "zone", Type: spec.Zone, Doc: "the time zone whose clock the windows follow. By default, calendar lengths follow the pipeline's zone, and fixed lengths UTC", Example: "Europe/Berlin"},
	{Name: "lateness", Type: spec.Duration, Default: "0s", Min: "0s", Doc: "how long after its end, in event time, a window waits for rows. Stating it makes the results final", Example: "10s"},
}

// TumblingFields returns the fields of a window that can only be tumbling.
func TumblingFields() []spec.Field {
	fields := slices.DeleteFunc(slices.Clone(Fields), func(f spec.Field) bool {
		return !slices.Contains([]string{"tumbling", "offset", "zone", "lateness"}, f.Name)
	})
	fields[0].Required = true
	return fields
}

// Plan reads the `window` mapping.
func Plan(v spec.Value) (Assigner, error) {
	kind, length, err := windowKind(v)
	switch longest := v.Sub.Values["longest"]; {
	case err != nil:
		return Assigner{}, err
	case v.Sub.Values[peers].Bool:
		return Assigner{}, peersError(v)
	case kind == "session":
		return planSessions(v)
	case kind == lastTime || kind == lastRows:
		return Assigner{}, spec.Errorf(length.Pos, "window", "only aggregate supports %s windows", kind)
	case longest.Set:
		return Assigner{}, spec.Errorf(longest.Pos, "window", "longest applies only to sessions")
	}
	size, slide := length, length
	switch kind {
	case "hopping":
		size, slide = length.Sub.Get("size"), length.Sub.Get("slide")
	case "cumulative":
		size, slide = length.Sub.Get("size"), length.Sub.Get("size")
	}
	var w Assigner
	offset, zone := v.Sub.Get("offset"), v.Sub.Get("zone").Zone
	pane := paneOf(size, slide, zone)
	if w.Grid, err = calendar.NewGrid(pane, period(offset), zone); err != nil {
		at := slide.Pos
		if offset.Set && slide.Int > 0 {
			at = offset.Pos
		}
		return w, spec.Errorf(at, "range", "%s", err)
	}
	if v.Sub.Get("zone").Set && pane.Unit == calendar.Elapsed {
		w.Grid = cmp.Or(calendar.LocalHours(w.Grid, zone), w.Grid)
	}
	w.Size = period(size).In(zone)
	if kind == "cumulative" {
		if w.Steps, err = planSteps(length.Sub.Get("step"), w.Grid, period(size), period(offset), zone); err != nil {
			return w, err
		}
	}
	if w.Panes, err = ratio(size, slide, zone); err != nil {
		return w, err
	}
	w.Lateness, err = verb.Micros(v.Sub.Get("lateness"))
	return w, err
}

// planSessions plans session windows. Panes are as long as the gap, so a key's rows in one
// pane belong to one session.
func planSessions(v spec.Value) (Assigner, error) {
	gap, longest := v.Sub.Get("session"), v.Sub.Get("longest")
	for _, name := range []string{"offset", "zone"} {
		if given := v.Sub.Get(name); given.Set {
			return Assigner{}, spec.Errorf(given.Pos, "window", "a session begins with its first row, so %s does not apply", name)
		}
	}
	w := Assigner{Panes: 1}
	var err error
	if w.Gap, err = verb.Micros(gap); err != nil {
		return w, err
	}
	w.Size = calendar.Period{Count: w.Gap, Unit: calendar.Elapsed}
	if w.Grid, err = calendar.NewGrid(w.Size, calendar.Period{Unit: calendar.Elapsed}, nil); err != nil {
		return w, spec.Errorf(gap.Pos, "range", "%s", err)
	}
	w.Longest = max(Endless, 2*w.Gap)
	if longest.Set {
		if w.Longest, err = verb.Micros(longest); err != nil {
			return w, err
		}
		if w.Longest < 2*w.Gap {
			return w, spec.Errorf(longest.Pos, "range", "longest must be at least twice the gap, %s", calendar.Period{Count: 2 * w.Gap, Unit: calendar.Elapsed})
		}
	}
	w.Lateness, err = verb.Micros(v.Sub.Get("lateness"))
	return w, err
}

// windowKinds lists the mutually exclusive fields of a window.
var windowKinds = []string{"tumbling", "hopping", "cumulative", "session", lastTime, lastRows}

// windowKind returns the one of windowKinds that is set.
func windowKind(v spec.Value) (kind string, length spec.Value, err error) {
	for _, k := range windowKinds {
		switch given := v.Sub.Values[k]; { // top declares only one kind
		case given.Set && kind != "":
			return "", given, spec.Errorf(given.Pos, "window", "a window is either %s or %s", kind, k)
		case given.Set:
			kind, length = k, given
		}
	}
	if kind == "" {
		e := spec.Errorf(v.Pos, "window", "the window has no length")
		e.Hint = "write {tumbling: 1m} or {hopping: {size: 10m, slide: 1m}}"
		return "", length, e
	}
	return kind, length, nil
}

// Warnings returns lint warnings for windows that are probably unintended.
func Warnings(v spec.Value) (found spec.Errors) {
	kind, length, _ := windowKind(v)
	zone := v.Sub.Get("zone")
	switch kind {
	case "hopping":
		if paneOf(length.Sub.Get("size"), length.Sub.Get("slide"), zone.Zone).Unit == calendar.Wall {
			return nil
		}
		length = length.Sub.Get("slide")
	case "cumulative":
		length = length.Sub.Get("size")
	case "session":
		return nil
	}
	switch p := period(length); {
	case p.Unit == calendar.Elapsed && zone.Zone != time.UTC && !zone.Set && p.Count%calendar.Day == 0:
		found = append(found, spec.Errorf(length.Pos, "window-zone", "hours follow UTC unless the window names a zone; write 1d for days in %s", zone.Zone))
	case p.Unit == calendar.Days && p.Count%7 == 0 && !v.Sub.Get("offset").Set:
		found = append(found, spec.Errorf(length.Pos, "window-week", "%s begins on Thursdays; for weeks write %dw", p, p.Count/7))
	}
	return found
}

func period(v spec.Value) calendar.Period {
	return calendar.Period{Count: v.Int, Unit: calendar.Unit(v.Unit)}
}

// paneOf returns the length of a pane. Local days slide by the local clock, so that a day is always
// the same number of panes.
func paneOf(size, slide spec.Value, zone *time.Location) calendar.Period {
	pane := period(slide)
	if pane.Unit == calendar.Elapsed && period(size).In(zone).Unit == calendar.Days {
		pane.Unit = calendar.Wall
	}
	return pane
}

// ratio returns how many times slide goes into size.
func ratio(size, slide spec.Value, zone *time.Location) (int64, error) {
	whole, part := period(size).In(zone), paneOf(size, slide, zone).In(zone)
	if part.Unit == calendar.Wall {
		whole = calendar.Period{Count: whole.Count * calendar.Day, Unit: calendar.Wall}
	}
	switch {
	case whole.Unit != part.Unit:
		e := spec.Errorf(slide.Pos, "window", "size (%s) is not a fixed multiple of slide (%s) in %s", period(size), period(slide), zone)
		e.Hint = "give both in hours, in days or in months"
		return 0, e
	case whole.Count < part.Count || whole.Count%part.Count != 0:
		return 0, spec.Errorf(slide.Pos, "window", "size (%s) must be a multiple of slide (%s)", whole, part)
	case whole.Count/part.Count > MaxOverlap:
		return 0, spec.Errorf(slide.Pos, "window", "every row would count in %d windows; at most %d may overlap", whole.Count/part.Count, MaxOverlap)
	}
	return whole.Count / part.Count, nil
}
