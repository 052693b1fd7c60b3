package dsl

import (
	"cmp"
	"maps"
	"regexp"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// Dating is how the columns of rows show their event time and their window. Planning carries it from each source
// and window to the sinks. The zero value means that they show neither.
type Dating struct {
	// Start and End are the columns with the bounds of the row's window, or "".
	Start, End string
	// Windows lists the aggregates whose windows those are. Behind a merge or a join there can be several.
	Windows []*Node
	// Holder, if set, emits the rows by their time and the watermark. So what it still accepts is exactly
	// what it has yet to emit.
	Holder *Node

	event    string              // the column with the event time, or ""
	times    map[string]timeRole // all columns that show a time, copies included
	redated  bool                // the rows have had another event time since
	anyOrder bool                // an operator has stored the rows, and can emit them at any later time
	moved    bool                // the columns no longer show the time by which the rows follow the watermark
}

// timeRole is the time that a column shows.
type timeRole uint8

const (
	eventRole timeRole = iota + 1
	startRole
	endRole
	periodRole // one of the others, rounded down
)

// hasResults reports whether the edge carries other than failed or late rows.
func (e Edge) hasResults() bool { return !isErrors(e) && !e.From.IsLate(e.Port) }

// Bound returns a column, and the least value in it of the rows from an event time on. The column is "" if
// there is none. Unless the bound is exact, earlier rows can have such values too, and later ones lower values.
func (d Dating) Bound(t int64) (column string, from int64, exact bool) {
	switch {
	case d.anyOrder:
		return "", t, false
	case d.End != "":
		return d.End, t + 1, true
	case d.Start == "":
		return d.event, t, d.event != ""
	case d.Windows[0].Op.Timing.FirstStart != nil:
		return d.Start, d.Windows[0].Op.Timing.FirstStart(t), true
	}
	return d.Start, t, false
}

// InOrder returns the columns for which the rows' watermark holds, apart from a constant shift: one with the event
// time or the window's end, and one with the start of windows that all have one length. Either can be "".
func (d Dating) InOrder() (time, start string) {
	if d.moved {
		return "", ""
	}
	if len(d.Windows) == 1 && haveOneLength(d.Windows[0].Op.Timing) {
		start = d.Start
	}
	return cmp.Or(d.End, d.event), start
}

// haveOneLength reports whether a window in February of a common year is as long as any can be.
func haveOneLength(t *operators.Timing) bool {
	const february1970 = 40 * 24 * 3600e6
	return t.FirstStart != nil && t.FirstEnd(february1970)-t.FirstStart(february1970) == t.Reach
}

// column returns the column that dates a row best, or "".
func (d Dating) column() string {
	if len(d.Windows) > 0 && windowOf(d.Windows[0])["cumulative"].Set { // its steps share their start
		return cmp.Or(d.End, d.Start, d.find(periodRole, ""))
	}
	return cmp.Or(d.Start, d.event, d.End, d.find(periodRole, ""))
}

// find returns a column with a role, or "". Of several it returns the preferred one.
func (d Dating) find(role timeRole, preferred string) string {
	for _, name := range slices.Insert(slices.Sorted(maps.Keys(d.times)), 0, preferred) {
		if d.times[name] == role {
			return name
		}
	}
	return ""
}

// withTimes returns d with other columns. rename returns the present name of a former column, or "".
func (d Dating) withTimes(times map[string]timeRole, rename func(string) string) Dating {
	d.times = times
	d.event = d.find(eventRole, rename(d.event))
	d.Start = d.find(startRole, rename(d.Start))
	d.End = d.find(endRole, rename(d.End))
	return d
}

func windowDating(aggregate *Node) Dating {
	times := map[string]timeRole{windowStart: startRole, windowEnd: endRole}
	return Dating{Start: windowStart, End: windowEnd, Windows: []*Node{aggregate}, Holder: aggregate, times: times}
}

func sourceDating(n *Node) Dating {
	if n.EventTime == nil {
		return Dating{}
	}
	if column := cmp.Or(n.EventTime.Field, n.EventTime.Column); kindOf(n.Schema, column) == columnar.Timestamp {
		return Dating{event: column, times: map[string]timeRole{column: eventRole}}
	}
	return Dating{}
}

// kindOf returns Invalid if there is no such column.
func kindOf(s *columnar.Schema, column string) columnar.Kind {
	if i := s.Index(column); i >= 0 {
		return s.Columns[i].Type.Kind
	}
	return columnar.Invalid
}

// merged returns the Dating of rows of which some have d, and the others e.
func (d Dating) merged(e Dating) Dating {
	times := maps.Clone(d.times)
	maps.DeleteFunc(times, func(name string, role timeRole) bool { return e.times[name] != role })
	d = d.withTimes(times, func(name string) string { return name })
	d.Windows, d.Holder = union(d.Windows, e.Windows), nil
	d.redated, d.anyOrder = true, d.anyOrder || e.anyOrder
	d.moved = d.moved || e.moved
	return d
}

// same returns a if it equals b, and otherwise "".
func same(a, b string) string {
	if a != b {
		return ""
	}
	return a
}

func union(a, b []*Node) []*Node {
	return slices.Concat(a, slices.DeleteFunc(slices.Clone(b), func(n *Node) bool { return slices.Contains(a, n) }))
}

// through returns the Dating of an operator's rows, given that of one of its inputs.
func (d Dating) through(n *Node, input int) Dating {
	op, times := n.Op, map[string]timeRole{}
	for _, name := range n.Schema.Names() {
		if role := d.times[nameBefore(n, input, name)]; role != 0 {
			times[name] = role
		}
	}
	for _, note := range op.Notes {
		if m := rounding.FindStringSubmatch(note.Text); m != nil && op.Key == nil && d.times[m[1]] != 0 && isTime(n.Schema, note.Name) {
			times[note.Name] = periodRole
		}
	}
	d = d.withTimes(times, func(name string) string { return nameAfter(n, input, name) })
	if d.event+d.Start+d.End == "" {
		d.Holder = nil
	}
	if op.Key == nil || op.Regroups || op.Lookup {
		return d
	}
	byWatermark := op.Class == operators.Exact && op.Timing != nil && op.Timing.Hold == op.Timing.Lateness && slices.Contains([]string{"aggregate", "dedup", "top"}, n.Verb)
	d.Holder = nil
	if byWatermark && !d.redated && d.event+d.Start+d.End != "" {
		d.Holder = n
	}
	d.redated = d.Holder == nil || n.Verb == "top" && !windowOf(n)["of"].Set
	d.anyOrder = d.anyOrder || !op.KeepsEventTime || op.EmitsChanges
	d.moved = d.moved || !op.RisingTimes && !op.KeepsNewest && timeInput(n) != input
	return d
}

// rounding matches an expression in which date or truncate rounds a column.
var rounding = regexp.MustCompile(`^(?:\s*(?:date|truncate)\()+\s*([^\s,()]+)\s*(?:,\s*(?:"[^"]*"|'[^']*')\s*|\)\s*)+$`)

func isTime(s *columnar.Schema, column string) bool {
	return kindOf(s, column) == columnar.Timestamp || kindOf(s, column) == columnar.Date
}

// nameBefore returns the column of an input that an operator passes on under a name, or "".
func nameBefore(n *Node, input int, name string) string {
	switch op := n.Op; {
	case op.PassesThrough || op.Regroups:
		return name
	case input < len(op.Through):
		return op.Through[input][name]
	case n.Verb == "aggregate" && op.Key != nil && slices.Contains(op.Key[0], name):
		return name
	}
	return ""
}

// nameAfter returns the name under which an operator passes a column of an input on, or "".
func nameAfter(n *Node, input int, column string) string {
	for _, name := range slices.Insert(slices.Sorted(slices.Values(n.Schema.Names())), 0, column) {
		if column != "" && nameBefore(n, input, name) == column {
			return name
		}
	}
	return ""
}
