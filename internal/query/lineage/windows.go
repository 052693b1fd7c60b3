package lineage

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// dateBin matches the translation of SQL's date_bin, and captures its time, origin and stride.
var dateBin = regexp.MustCompile(`^truncate\((.+) - duration\(int\(timestamp\("([^"]+)"\)\)\), duration\("([^"]+)"\)\) \+ duration\(int\(timestamp\("[^"]+"\)\)\)$`)

// Windows describes the fixed windows whose starts a column holds.
type Windows struct {
	Step       string `json:"step"` // from one start to the next
	Offset     string `json:"offset,omitempty"`
	Zone       string `json:"zone"`
	LocalHours bool   `json:"local_hours,omitzero"` // see calendar.LocalHours
	Overlap    int64  `json:"overlap,omitzero"`     // the steps of a hopping window after its first
	Ends       bool   `json:"ends,omitzero"`        // the column holds their ends instead
	Cumulative bool   `json:"cumulative,omitzero"`  // those can lie within a step
}

// Time describes the result of an expression that gives a time. zone is that of its functions.
func (cs Columns) Time(text string, schema *columnar.Schema, zone string) Column {
	if p, err := expr.Compile(text, schema, expr.Options{}); err == nil {
		if name, ok := p.Column(); ok {
			return cs.Get(name)
		}
	}
	if m := dateBin.FindStringSubmatch(text); m != nil {
		c := cs.Time(m[1], schema, zone)
		c.Windows, c.Grouped = bins(m[3], m[2], zone), false
		return c
	}
	other := Column{Origin: text}.With(cs.readBy(text))
	call, err := expr.ParseCall(text)
	if err != nil || len(call.Args) == 0 {
		return other
	}
	var constants [2]string
	for i, arg := range call.Args[1:] {
		value, err := strconv.Unquote(strings.ReplaceAll(arg.Text, "'", `"`))
		if err != nil || i >= len(constants) {
			return other
		}
		constants[i] = value
	}
	c := cs.Time(call.Args[0].Text, schema, zone)
	switch call.Name {
	case "timestamp":
	case "date":
		if g := c.Windows.Grid(); g == nil || g.steps.Length() < calendar.Day { // the date of a week's start stands for the week
			c.Windows = Windows{Step: "1d", Zone: cmp.Or(constants[0], zone)}
			c.Grouped = false
		}
	case "truncate":
		w := Windows{Step: constants[0], Zone: cmp.Or(constants[1], zone), LocalHours: constants[1] != ""}
		c.Windows, c.Grouped = w, c.Grouped && w.Step == c.Windows.Step
	default:
		return other
	}
	return c
}

// bins returns the windows of date_bin, which are of elapsed time. Only the origin is read in the zone.
func bins(stride, origin, zone string) Windows {
	step, errStep := calendar.ParsePeriod(stride)
	location, errZone := calendar.Zone(cmp.Or(zone, "UTC"))
	if cmp.Or(errStep, errZone) != nil || step.Count <= 0 {
		return Windows{}
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, origin, location); err == nil {
			offset := calendar.Period{Count: calendar.FloorMod(t.UnixMicro(), step.In(nil).Count), Unit: calendar.Elapsed}
			return Windows{Step: stride, Offset: offset.String(), Zone: "UTC"}
		}
	}
	return Windows{}
}

// addWindows adds the bounds of an aggregate's windows, if it has fixed ones.
func (cs Columns) addWindows(n *dsl.Node) {
	timing, config := n.WindowTiming(), n.Config.Values["window"].Sub
	if timing == nil || timing.Grid == "" || config == nil {
		return
	}
	window, layout := config.Values, n.Op.StateLayout.Window
	w := Windows{Step: window["tumbling"].Text, Offset: window["offset"].Text, Zone: window["zone"].Zone.String(), LocalHours: layout.Grid.Zone != "" || layout.Step.Zone != ""}
	if v := window["cumulative"]; v.Set {
		w.Step, w.Cumulative = v.Sub.Values["size"].Text, true
	}
	if v := window["hopping"]; v.Set {
		w.Step = v.Sub.Values["slide"].Text
	}
	if g := w.Grid(); g != nil && timing.FirstStart != nil {
		for end := g.steps.EndAt(timing.FirstStart(0)); end < timing.FirstEnd(0); end = g.steps.EndAt(end) {
			w.Overlap++
		}
		cs[question.WindowStart] = Column{Windows: w, Grouped: true}
	}
	w.Ends = true
	cs["window_end"] = Column{Windows: w, Grouped: true}
}

// Grid computes the bounds of Windows, in microseconds.
type Grid struct {
	windows Windows
	steps   *calendar.Grid
}

// Grid returns nil if w is zero or invalid.
func (w Windows) Grid() *Grid {
	step, errStep := calendar.ParsePeriod(w.Step)
	offset, errOffset := calendar.ParsePeriod(cmp.Or(w.Offset, "0s"))
	zone, errZone := calendar.Zone(cmp.Or(w.Zone, "UTC"))
	if cmp.Or(errStep, errOffset, errZone) != nil {
		return nil
	}
	steps, err := calendar.NewGrid(step, offset, zone)
	if err != nil {
		return nil
	}
	if w.LocalHours {
		steps = cmp.Or(calendar.LocalHours(steps, zone), steps)
	}
	return &Grid{w, steps}
}

// Bounds returns the window that a value of the column stands for, or would be rounded to.
func (g *Grid) Bounds(value int64) (start, end int64) {
	if g.windows.Ends {
		return g.steps.End(g.steps.Next(g.steps.At(value-1).Label, -1-g.windows.Overlap)), value
	}
	first := g.steps.At(value)
	return first.Start, g.steps.End(g.steps.Next(first.Label, g.windows.Overlap))
}

// From returns the start of the first window whose value is at least t.
func (g *Grid) From(t int64) int64 {
	if !g.windows.Ends {
		return g.steps.EndAt(t - 1)
	}
	start, _ := g.Bounds(t)
	return start
}

// To returns the end of the last window whose value is less than t. For cumulative windows it returns t.
func (g *Grid) To(t int64) int64 {
	switch {
	case g.windows.Cumulative:
		return t
	case g.windows.Ends:
		return g.steps.At(t - 1).Start
	}
	_, end := g.Bounds(t - 1)
	return end
}

// Splits reports whether t lies inside a step. It never does for cumulative windows, whose own steps are shorter.
func (g *Grid) Splits(t int64) bool { return !g.windows.Cumulative && g.steps.At(t).Start != t }
