// Package lineage follows columns through a graph, to tell what their types do not: which are estimates, totals, durations,
// or the bounds of windows. Queries label their answers by it; no result depends on it.
//
//	columns := lineage.OfPipeline(graph)[sink]
package lineage

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators/columnar"
)

// Rows is the key in Columns for the values by which rows were filtered or ranked.
const Rows = ""

// Columns describes the columns of some rows, by name. A plain column needs no entry.
type Columns map[string]Column

// Column is how the values of a column came about.
type Column struct {
	// Percentile and Distinct are set if they depend on an estimated percentile, or number of distinct values.
	Percentile bool `json:"percentile,omitzero"`
	Distinct   bool `json:"distinct,omitzero"`
	// Total is set if a pipeline aggregates them over all its input.
	Total bool `json:"total,omitzero"`
	// ByClock is set if a pipeline filters that input by the clock, so that it need not cover all time.
	ByClock bool `json:"by_clock,omitzero"`
	// Windows is not zero if they are the bounds of windows. Grouped is set once rows were aggregated by those.
	Windows Windows `json:"windows,omitzero"`
	Grouped bool    `json:"grouped,omitzero"`
	// Duration is set if they are lengths of time, in microseconds.
	Duration bool `json:"duration,omitzero"`
	// Origin is the column or expression from which a time was copied or rounded.
	Origin string `json:"-"`
}

// With returns c as it is if it also depends on another column.
func (c Column) With(other Column) Column {
	c.Percentile = c.Percentile || other.Percentile
	c.Distinct = c.Distinct || other.Distinct
	c.Total = c.Total || other.Total
	c.ByClock = c.ByClock || other.ByClock
	return c
}

// OfPipeline describes the rows that each node emits, or that a sink receives.
func OfPipeline(g *dsl.Graph) map[*dsl.Node]Columns { return trace(g, nil, true) }

// OfQuery is OfPipeline for a graph whose inputs are known. Its own aggregates cover the query's range, so they are no totals.
func OfQuery(g *dsl.Graph, inputs map[*dsl.Node]Columns) map[*dsl.Node]Columns {
	return trace(g, inputs, false)
}

func trace(g *dsl.Graph, known map[*dsl.Node]Columns, ofPipeline bool) map[*dsl.Node]Columns {
	all := map[*dsl.Node]Columns{}
	for _, n := range g.Nodes {
		if columns, ok := known[n]; ok || n.Kind == dsl.Source {
			all[n] = columns
			continue
		}
		var inputs []Columns
		for _, edges := range n.Inputs {
			inputs = append(inputs, merged(edges, all))
		}
		switch from := n.Inputs[0][0].From; {
		case n.Kind == dsl.Sink:
			all[n] = inputs[0].stored(n.Schema)
		case from != nil && from.Op != nil && from.Op.After == n.Op: // its entries are described already
			all[n] = inputs[0]
		default:
			all[n] = passedOn(n, inputs, ofPipeline)
			all[n].addComputed(n, inputs[0])
			all[n].addAggregated(n, inputs[0], ofPipeline)
		}
	}
	return all
}

// merged describes the rows of all edges of an input.
func merged(edges []dsl.Edge, all map[*dsl.Node]Columns) Columns {
	out := Columns{}
	for _, e := range edges {
		for name, c := range all[e.From] {
			if slices.ContainsFunc(edges, func(other dsl.Edge) bool { return all[other.From][name].Windows != c.Windows }) {
				c.Windows, c.Grouped = Windows{}, false
			}
			out[name] = c.With(out[name])
		}
	}
	return out
}

// stored removes the columns that are plain, or that a schema lacks.
func (cs Columns) stored(schema *columnar.Schema) Columns {
	maps.DeleteFunc(cs, func(name string, c Column) bool {
		return c == Column{Origin: c.Origin} || name != Rows && schema.Find(name) == nil
	})
	return cs
}

// Get describes a column, which can be the member of a computed object.
func (cs Columns) Get(name string) Column {
	object, _, _ := strings.Cut(name, ".")
	c := cs[name].With(cs[object])
	c.Origin = cmp.Or(c.Origin, name)
	return c
}

// passedOn describes the columns that an operator leaves as they are, and its choice of rows.
func passedOn(n *dsl.Node, inputs []Columns, ofPipeline bool) Columns {
	op, out := n.Op, Columns{}
	var rows Column
	for i, in := range inputs {
		rows = rows.With(in[Rows])
		switch {
		case i < len(op.Through):
			for name, before := range op.Through[i] {
				out[name] = in.Get(before).With(out[name])
			}
		case i == 0 && (op.PassesThrough || op.Regroups):
			maps.Copy(out, in)
		}
	}
	if slices.Contains([]string{"filter", "split", "top"}, n.Verb) {
		for _, note := range op.Notes {
			rows = rows.With(inputs[0].readBy(note.Text))
		}
	}
	rows.Total = false
	rows.ByClock = rows.ByClock || ofPipeline && op.ReadsClock && op.Table != nil
	out[Rows] = rows
	return out
}

// addComputed adds the columns of a projection, whose notes have their names and expressions.
func (cs Columns) addComputed(n *dsl.Node, in Columns) {
	for _, column := range n.Schema.Columns {
		object, _, _ := strings.Cut(column.Name, ".")
		for _, note := range n.Op.Notes {
			text, ok := note.Text, note.Name == column.Name || note.Name == object
			switch _, copied := cs[column.Name]; {
			case !ok || copied || n.Op.Key != nil || n.Op.PassesThrough:
			case isTime(n.Schema, column.Name):
				cs[column.Name] = in.Time(text, n.Inputs[0][0].Schema(), note.Zone)
			default:
				c := in.readBy(text)
				c.Duration = in.isDuration(text, n.Inputs[0][0].Schema())
				cs[column.Name] = c
			}
		}
	}
}

// addAggregated adds the keys, windows and entries of an aggregate or an over.
func (cs Columns) addAggregated(n *dsl.Node, in Columns, totals bool) {
	if n.Verb != "aggregate" && n.Verb != "over" || n.Op.Key == nil || n.Op.Regroups {
		return
	}
	window, groups := n.Config.Values["window"].Sub, n.Op.Through == nil
	running := window != nil && window.Values["last"].Text == "unlimited"
	sketches := groups || running // other frames keep their rows
	totals = totals && groups && n.WindowTiming() == nil
	if groups {
		for _, name := range n.Op.Key[0] {
			c := in.Get(name)
			c.Grouped = c.Windows != Windows{}
			cs[name] = c
			totals = totals && !isTime(n.Schema, name)
		}
		cs.addWindows(n)
	}
	for _, e := range n.Config.Values["compute"].Map {
		text := e.Value.Text
		own := Column{
			Percentile: sketches && !n.Config.Values[question.ExactPercentiles].Bool && calls(text, "median", "percentile", "p50", "p75", "p90", "p95", "p99"),
			Distinct:   sketches && calls(text, "approx_count_distinct"),
			Total:      totals && !calls(text, "last", "max_by"),
			ByClock:    totals && in[Rows].ByClock,
			Duration:   in.isDuration(text, n.Inputs[0][0].Schema()),
		}
		if isTime(cmp.Or(n.Op.After, n.Op).Output, e.Key) { // a range that has a group's first time has all its rows
			own.Total = totals && !calls(text, "min", "first")
		}
		cs[e.Key] = own.With(in.readBy(text))
	}
}

// calls reports whether an expression calls one of some functions.
func calls(text string, functions ...string) bool {
	found, _ := expr.Calls(text, func(name string) bool { return slices.Contains(functions, name) }) // it has been planned
	return len(found) > 0
}

// readBy describes a value that is computed from the columns in a text. That need not compile: it can have aggregate calls.
func (cs Columns) readBy(text string) (out Column) {
	for name, c := range cs {
		if name != Rows && out.With(c) != out && mentions(text, name) {
			out = out.With(c)
		}
	}
	return out
}

func mentions(text, column string) bool {
	return mentionsBare(text, column) || strings.Contains(text, "["+strconv.Quote(column)+"]") || strings.Contains(text, "['"+column+"']")
}

// mentionsBare reports whether text has a column's name other than in a longer one, in quotes, as a member or as a function.
func mentionsBare(text, column string) bool {
	continues := func(r rune, signs string) bool {
		return unicode.IsLetter(r) || unicode.IsNumber(r) || strings.ContainsRune(signs, r)
	}
	for at := range text {
		if !strings.HasPrefix(text[at:], column) {
			continue
		}
		before, _ := utf8.DecodeLastRuneInString(text[:at])
		after, _ := utf8.DecodeRuneInString(text[at+len(column):])
		if !continues(before, `_."'`) && !continues(after, `_("'`) {
			return true
		}
	}
	return false
}

func isTime(s *columnar.Schema, column string) bool {
	i := s.Index(column)
	return i >= 0 && (s.Columns[i].Type.Kind == columnar.Timestamp || s.Columns[i].Type.Kind == columnar.Date)
}
