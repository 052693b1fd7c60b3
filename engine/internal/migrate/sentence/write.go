// Package sentence converts between a state layout and the English sentence as which releases up to v0.3.0 stored and
// hashed it.
//
// The sentences are frozen: stored data has them. So this package calls no String method of the types that it writes.
package sentence

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/text/calendar"
)

const (
	narrowPrefix = "only the columns "
	exactSuffix  = " (literals as decimals)"
	fieldOrder   = "; in the order "
	noRows       = "do not wait"
	allRows      = "all rows of the table"
)

var sides = [2]string{"left", "right"}

// Of returns the sentence of a layout.
func Of(l statelayout.Layout) string {
	s := ofKind(l)
	for _, zone := range l.KeyZones {
		s += ", keys in " + zone
	}
	if !l.IsNarrow() {
		return s
	}
	only, _ := json.Marshal([][]string{l.Input(0).Only, l.Input(1).Only}) // strings cannot fail
	return narrowPrefix + string(only) + " of " + s
}

func ofKind(l statelayout.Layout) string {
	in := l.Input(0)
	key, rows := ofColumns(in.Key), ofColumns(in.Rows)
	tableKey := ofNames(in.TableKey)
	input := "a stream " + rows
	if in.Table {
		input = "a table " + rows
	}
	order, calls := join(l.Order, ofOrder), "compute "+join(l.Calls, ofCall)+optional(" in ", l.Zone)
	switch l.Kind {
	case "":
		return l.Format
	case statelayout.Changes:
		return "changes"
	case statelayout.Gather:
		return "gather"
	case statelayout.Aggregate:
		return "by " + key + when(l.Window.Corrected, " corrected") + optional(" ", ofWindow(l.Window)) + " " + calls
	case statelayout.Over:
		return fmt.Sprintf("over %s by %s keyed by %s order [%s] from %s to %s %s", input, key, tableKey, order, ofFrameBound(l.Window.From), ofFrameBound(l.Window.To), calls)
	case statelayout.Dedup:
		return "dedup by " + key + " within " + ofPeriod(l.Window.Size)
	case statelayout.Match:
		return fmt.Sprintf("match by %s of %s within %s: %s", key, rows, ofPeriod(l.Window.Size), join(l.Steps, ofStep))
	case statelayout.Top:
		top := fmt.Sprintf("top %d%s by %s ", l.Limit, when(l.Ties, " with ties"), key)
		if l.Window.Kind != "" {
			return top + ofWindow(l.Window) + " order " + order
		}
		keeps := fmt.Sprintf("the rows of each key up to rank %d, however many tie", l.Limit)
		if in.Table {
			keeps = allRows
		}
		return top + "of " + rows + " order " + order + when(l.Ties, ", keyed by "+tableKey+", keeps "+keeps)
	case statelayout.Table:
		return when(in.Table, "rows of a ") + "table by " + tableKey + " of " + rows + optional(" order ", order)
	case statelayout.NumberedRows:
		return "numbered rows of " + input
	case statelayout.ClockFilter:
		return "rows by the clock of " + input + when(in.Table, " by "+tableKey) + ofClockTerms(l)
	case statelayout.PerRow:
		return l.Verb + " by " + key
	case statelayout.Keyed:
		return ofKeyed(l)
	}
	return "join " + ofJoin(l) + when(l.ByCommit, ", as of the commit")
}

func ofJoin(l statelayout.Layout) string {
	left, right := l.Input(0), l.Input(1)
	on, rows := ofColumns(left.Key)+" "+ofColumns(right.Key), ", of "+ofColumns(left.Rows)+" and "+ofColumns(right.Rows)
	keep := ", keep " + l.Keep + optional(", where ", ofExpression(l.Where))
	for _, name := range right.InWhere {
		keep += ", " + name + " of the right"
	}
	switch l.Kind {
	case statelayout.IntervalJoin:
		return fmt.Sprintf("%s on %s before and %s after%s", on, ofPeriod(l.Window.Before), ofPeriod(l.Window.After), keep)
	case statelayout.StreamsJoin:
		return "all rows of streams on " + on + rows
	case statelayout.LatestJoin:
		return ofColumns(left.Key) + " with the latest rows of a table of " + ofColumns(right.Rows)
	case statelayout.AsOfJoin:
		return ofColumns(left.Key) + " as of the event time with a table of " + ofColumns(right.Rows)
	case statelayout.IndexedJoin:
		return fmt.Sprintf("%s with the rows by %s of a table by %s of %s, partitioned by %s, reads changes: %t, lookup: %t", ofColumns(left.Key),
			ofColumns(right.Key), ofNames(right.TableKey), ofColumns(right.Rows), ofColumns(right.Partition), right.Changes, l.Lookup)
	}
	var many []string
	for i, side := range sides {
		if l.Input(i).Many {
			many = append(many, side+" by "+ofNames(l.Input(i).TableKey))
		}
		keep += when(!l.Input(i).Table, ", "+side+" is a stream")
	}
	return "tables on " + on + ", " + strings.Join(many, " and ") + rows + keep
}

func ofKeyed(l statelayout.Layout) string {
	s := l.Verb
	var rows []string
	for i, in := range l.Inputs {
		s += " by " + ofColumns(in.Key)
		for _, c := range in.Rows {
			rows = append(rows, when(len(l.Inputs) > 1, sides[i]+" ")+ofColumn(c))
		}
	}
	slices.Sort(rows)
	return s + " rows {" + strings.Join(rows, "; ") + when(l.ByClock, noRows) + "} state {" + l.Format + "}"
}

func ofClockTerms(l statelayout.Layout) string {
	s := " where " + ofExpression(l.Where)
	for _, b := range l.Bounds {
		s += when(b.Enters, " once ") + when(!b.Enters, " until ") + b.Clock + " passes " + ofExpression(b.Value)
	}
	return s + optional(" in ", l.Zone) + " shifted by " + join(l.Bounds, func(b statelayout.ClockBound) string { return fmt.Sprint(b.Shift) })
}

func ofWindow(w statelayout.Window) string {
	switch w.Kind {
	case statelayout.Tumbling:
		return "tumbling " + ofGrid(w.Grid)
	case statelayout.Hopping:
		return "hopping " + ofPeriod(w.Size) + " by " + ofGrid(w.Grid)
	case statelayout.Cumulative:
		return "cumulative " + ofGrid(w.Grid) + " by " + ofGrid(w.Step)
	case statelayout.Session:
		return "session " + ofPeriod(w.Size)
	case statelayout.OfInput:
		return "windows of the input"
	case statelayout.LastRows:
		return fmt.Sprintf("last %d rows", w.Rows)
	case statelayout.Unlimited:
		return "last unlimited"
	case statelayout.Next:
		return "next"
	case statelayout.Last: // only this length is written without zeros at its end
		return "last " + strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(ofPeriod(w.Size))
	}
	return ""
}

func ofGrid(g statelayout.Grid) string {
	return ofPeriod(g.Length) + when(g.Offset.Count != 0, " offset "+ofPeriod(g.Offset)) + optional(" zone ", g.Zone)
}

func ofPeriod(p statelayout.Period) string {
	switch {
	case p.Count == 0, p.Unit == calendar.Elapsed:
		return (time.Duration(p.Count) * time.Microsecond).String()
	case p.Unit == calendar.Months && p.Count%12 == 0:
		return fmt.Sprint(p.Count/12, "y")
	}
	return fmt.Sprint(p.Count) + string(p.Unit)
}

func ofFrameBound(b statelayout.FrameBound) string {
	return b.Unit + optional(" ", b.Distance) + string(b.Period) + optional(" in ", b.Zone)
}

func ofCall(c statelayout.Call) string {
	args := join(c.Args, func(a statelayout.Argument) string {
		return a.Text + optional(": ", a.Type) + when(a.Nullable, "|null")
	})
	keeping := c.Accumulator.Format + optional(fieldOrder, c.Accumulator.FieldOrder) + strings.Join(c.Excerpt, " ")
	return c.Function + "(" + args + ")" + optional(" where ", c.Where) + when(c.Accumulator.Custom || keeping != "", " keeping {"+keeping+"}") +
		optional(" #", c.Late) + when(c.OfTable, " of a table") + when(c.Tried, " tried")
}

func ofOrder(o statelayout.Order) string {
	return o.Text + optional(": ", o.Type) + optional(" in ", o.Zone)
}

func ofStep(s statelayout.Step) string {
	if s.Absent {
		return "no " + s.Name
	}
	return fmt.Sprintf("%d %s %s", s.Times, s.Name, ofColumns(s.Kept))
}

func ofExpression(e statelayout.Expression) string {
	return e.Text + when(e.Exact, exactSuffix) + optional(" in ", e.Zone)
}

func ofColumns(columns []statelayout.Column) string { return "{" + join(columns, ofColumn) + "}" }

func ofColumn(c statelayout.Column) string {
	if c.Type == "" {
		return c.Name + ": " + ofColumns(c.Members)
	}
	return c.Name + ": " + c.Type + optional(" = ", ofExpression(c.Formula))
}

func ofNames(names []string) string { return "{" + strings.Join(names, ", ") + "}" }

func join[T any](items []T, write func(T) string) string {
	parts := make([]string, len(items))
	for i, item := range items {
		parts[i] = write(item)
	}
	return strings.Join(parts, ", ")
}

func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

func optional(prefix, text string) string { return when(text != "", prefix+text) }
