package outputs

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// Dating is how the columns of a sink's rows show their event time. The zero value means that they do not.
type Dating struct {
	// Holder, if set, emits the rows by that time and the watermark. So what it still accepts is exactly
	// what it has yet to emit.
	Holder *dsl.Node

	event, start, end string    // the columns with the time itself, and with the bounds of the window that it ends
	windows           *dsl.Node // the aggregate that has given start and end
	redated           bool      // the rows have had another event time since
}

// DatingOf returns the Dating of a sink.
func DatingOf(sink *dsl.Node) Dating { return datingOf(sink.Inputs[0]) }

// Bound returns a column, and the least value in it of the rows from an event time on. The column is "" if
// there is none. Unless the bound is exact, earlier rows can have such values too, and later ones lower values.
func (d Dating) Bound(t int64) (column string, from int64, exact bool) {
	switch {
	case d.end != "":
		return d.end, t + 1, true
	case d.start == "":
		return d.event, t, d.event != ""
	case d.windows.Op.Timing.FirstStart != nil:
		return d.start, d.windows.Op.Timing.FirstStart(t), true
	}
	return d.start, t, false
}

// datingOf follows an input upstream, to the window or source that has dated its rows.
func datingOf(input []dsl.Edge) Dating {
	e := input[0]
	n := e.From
	switch {
	case len(input) > 1:
		d := datingOf(input[:1])
		if rest := datingOf(input[1:]); d.event != rest.event || d.start != rest.start || d.end != rest.end {
			return Dating{}
		}
		d.Holder, d.redated = nil, true
		return d
	case n == nil || e.Port == "errors" || n.IsLate(e.Port):
		return Dating{}
	case n.Kind == dsl.Source:
		if t := n.EventTime; t != nil && n.Schema.Index(t.Field) >= 0 && n.Schema.Columns[n.Schema.Index(t.Field)].Type.Kind == columnar.Timestamp {
			return Dating{event: t.Field}
		}
		return Dating{}
	case n.Verb == "aggregate" && n.Op.Timing != nil && n.Op.Through == nil: // a trailing window passes its rows on
		return Dating{Holder: n, start: "window_start", end: "window_end", windows: n}
	}
	for i, edges := range n.Inputs {
		if d := datingOf(edges).through(n, i); d.event+d.start+d.end != "" {
			return d
		}
	}
	return Dating{}
}

// through returns the Dating of an operator's rows, given that of one of its inputs.
func (d Dating) through(n *dsl.Node, input int) Dating {
	op := n.Op
	d.event = nameAfter(n, input, d.event)
	d.start = nameAfter(n, input, d.start)
	d.end = nameAfter(n, input, d.end)
	if op.Key == nil || op.Regroups || op.Lookup && input == 0 {
		return d
	}
	byWatermark := op.Class == operators.Exact && op.Timing != nil && op.Timing.Hold == op.Timing.Lateness && slices.Contains([]string{"aggregate", "dedup", "top"}, n.Verb)
	d.Holder = nil
	if byWatermark && !d.redated {
		d.Holder = n
	}
	d.redated = d.Holder == nil || n.Verb == "top" && !n.Config.Values["window"].Sub.Values["of"].Set
	return d
}

// nameAfter returns the name under which an operator passes a column of an input on, or "".
func nameAfter(n *dsl.Node, input int, column string) string {
	if column == "" || n.Op.PassesThrough || n.Op.Regroups {
		return column
	}
	if input < len(n.Op.Through) {
		through := n.Op.Through[input]
		for _, name := range slices.Insert(slices.Sorted(maps.Keys(through)), 0, column) {
			if through[name] == column {
				return name
			}
		}
	}
	return ""
}
