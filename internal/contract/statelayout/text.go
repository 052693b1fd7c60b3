package statelayout

import (
	"fmt"
	"strings"
)

// Reword is applied to the text of every layout and of every operators.Note. A test replaces it, to show that no
// fingerprint and no plan depends on such a text.
var Reword = func(text string) string { return text }

// String describes l for people. Different layouts of one kind have different texts.
func (l Layout) String() string {
	var t text
	switch {
	case l.Kind == "":
		t.add(l.Format)
	case l.Verb != "":
		t.add(l.Verb)
	case l.Kind != Aggregate:
		t.add(plain(l.Kind))
	}
	t.addIf(l.Limit > 0, l.Limit)
	t.addIf(l.Ties, "with ties")
	for i, in := range l.Inputs {
		t.addIf(i > 0, "and")
		in.describe(&t)
	}
	t.addIf(l.Window.Kind != "", l.Window)
	t.addIf(len(l.Order) > 0, "order", list(l.Order))
	t.addIf(l.Keep != "", "keep", l.Keep)
	t.addIf(l.Where.Text != "", "where", l.Where)
	t.addIf(len(l.Bounds) > 0, list(l.Bounds))
	t.addIf(len(l.Steps) > 0, "steps", list(l.Steps))
	t.addIf(l.Lookup, "as a lookup")
	t.addIf(l.ByCommit, "as of the commit")
	t.addIf(l.ByClock, "by the clock")
	t.addIf(l.Kind == Keyed, "state {"+l.Format+"}")
	t.addIf(len(l.Calls) > 0, "compute", list(l.Calls))
	t.addIf(l.Zone != "", "in", l.Zone)
	t.addIf(len(l.KeyZones) > 0, "with keys in", list(l.KeyZones))
	return Reword(t.String())
}

func (in Input) describe(t *text) {
	t.addIf(len(in.Key) > 0 || len(in.TableKey) == 0 && len(in.Rows) == 0, "by", braced(in.Key))
	t.addIf(in.Table || len(in.Rows) > 0, "of")
	t.addIf(in.Table, "a table")
	t.addIf(len(in.Rows) > 0, braced(in.Rows))
	t.addIf(in.Only != nil, "only", braced(in.Only))
	t.addIf(in.Many || len(in.TableKey) > 0, "keyed by", braced(in.TableKey))
	t.addIf(len(in.Partition) > 0, "partitioned by", braced(in.Partition))
	t.addIf(in.Changes, "from its changes")
	t.addIf(len(in.InWhere) > 0, "giving", braced(in.InWhere))
}

func (w Window) String() string {
	var t text
	t.addIf(w.Corrected, "corrected")
	t.add(plain(w.Kind))
	switch w.Kind {
	case Tumbling:
		t.add(w.Grid)
	case Hopping:
		t.add(w.Size, "by", w.Grid)
	case Cumulative:
		t.add(w.Grid, "by", w.Step)
	case Session, Last, Within:
		t.add(w.Size)
	case LastRows:
		t.add(w.Rows)
	case Interval:
		t.add(w.Before, "before and", w.After, "after")
	case Frame:
		t.add("from", w.From, "to", w.To)
	}
	return t.String()
}

func (p Period) String() string { return p.Calendar().String() }

func (g Grid) String() string {
	t := text{g.Length.String()}
	t.addIf(g.Offset.Count != 0, "offset", g.Offset)
	t.addIf(g.Zone != "", "zone", g.Zone)
	return t.String()
}

func (b FrameBound) String() string {
	t := text{b.Unit}
	t.addIf(b.Distance != "", b.Distance+string(b.Period))
	t.addIf(b.Zone != "", "in", b.Zone)
	return t.String()
}

func (c Column) String() string {
	t := text{c.Name + ":", c.Type}
	t.addIf(len(c.Members) > 0, braced(c.Members))
	t.addIf(c.Formula.Text != "", "=", c.Formula)
	return t.String()
}

func (e Expression) String() string {
	t := text{e.Text}
	t.addIf(e.Exact, "(literals as decimals)")
	t.addIf(e.Zone != "", "in", e.Zone)
	return t.String()
}

func (o Order) String() string { return typed(o.Expression.String(), o.Type) }

func (c Call) String() string {
	t := text{c.Function + "(" + list(c.Args) + ")"}
	t.addIf(c.Where != "", "where", c.Where)
	t.addIf(c.Accumulator.Custom, "keeping {"+c.Accumulator.Format+"}")
	t.addIf(c.Accumulator.FieldOrder != "", "in the order", c.Accumulator.FieldOrder)
	t.addIf(len(c.Excerpt) > 0, "keeping {"+strings.Join(c.Excerpt, " ")+"}")
	t.addIf(c.Late != "", "#"+c.Late)
	t.addIf(c.OfTable, "of a table")
	t.addIf(c.Tried, "tried")
	return t.String()
}

func (a Argument) String() string {
	if a.Nullable {
		return typed(a.Text, a.Type) + "|null"
	}
	return typed(a.Text, a.Type)
}

func (b ClockBound) String() string {
	when := "until"
	if b.Enters {
		when = "once"
	}
	return fmt.Sprintf("%s %s shifted by %d passes %s", when, b.Clock, b.Shift, b.Value)
}

func (s Step) String() string {
	if s.Absent {
		return "no " + s.Name
	}
	return fmt.Sprintf("%d %s %s", s.Times, s.Name, braced(s.Kept))
}

// text is a list of words and phrases.
type text []string

func (t *text) add(parts ...any) {
	for _, part := range parts {
		*t = append(*t, fmt.Sprint(part))
	}
}

func (t *text) addIf(wanted bool, parts ...any) {
	if wanted {
		t.add(parts...)
	}
}

func (t text) String() string {
	var joined string
	for _, part := range t {
		if joined != "" && part != "" {
			joined += " "
		}
		joined += part
	}
	return joined
}

func plain[T ~string](name T) string { return strings.ReplaceAll(string(name), "_", " ") }

func typed(value, typ string) string {
	if typ == "" {
		return value
	}
	return value + ": " + typ
}

func list[T any](items []T) string {
	parts := make([]string, len(items))
	for i, item := range items {
		parts[i] = fmt.Sprint(item)
	}
	return strings.Join(parts, ", ")
}

func braced[T any](items []T) string { return "{" + list(items) + "}" }
