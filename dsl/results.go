package dsl

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// The columns that a window adds.
const (
	windowStart = "window_start"
	windowEnd   = "window_end"
	finalColumn = "final"
)

// Results is what a reader of a sink's rows needs to know besides their columns.
type Results struct {
	// From is the component that feeds the sink, or "" if several do.
	From string `json:"from,omitempty"`
	// Key lists the columns that identify a row; nil if there are none. A stream of windows has a key too, since
	// a rewind or input that has grown writes a window again.
	Key []string `json:"key,omitempty"`
	// Time is the timestamp column that dates a row, if there is one.
	Time string `json:"time,omitempty"`
	// Windows is "closed" for the results of closed windows, and "open" if those of open ones are among them.
	Windows string `json:"windows,omitempty"`
	// Step is the period from one window to the next, if that is fixed.
	Step string `json:"step,omitempty"`
	// Grid is that of operators.Timing.
	Grid string `json:"grid,omitempty"`
	// Final is the column that is false while a window is open, if there is one.
	Final string `json:"final,omitempty"`
}

// Results describes the rows of a sink.
func (g *Graph) Results(sink *Node) Results {
	r := resultsOf(sink.Inputs[0])
	if edges := sink.Inputs[0]; len(edges) == 1 {
		e := edges[0]
		if e.From != nil && e.From.Op != nil && e.From.Op.Regroups {
			e = e.From.Inputs[0][0]
		}
		r.From = e.String()
	}
	if sink.Table != nil {
		r.Key = sink.Table.Key
	} else if slices.ContainsFunc(g.Nodes, func(n *Node) bool {
		return n != sink && n.Sink != nil && n.Sink.Topic != "" && n.Sink.Topic == sink.Sink.Topic
	}) {
		r.Key = nil // the rows of one sink must not replace those of the other
	}
	for _, name := range slices.Concat([]string{r.Time, windowStart}, r.Key, sink.Schema.Names()) {
		if i := sink.Schema.Index(name); i >= 0 && sink.Schema.Columns[i].Type.Kind == columnar.Timestamp {
			r.Time = name
			break
		}
	}
	return r
}

// resultsOf follows an input upstream, to the window or source that has dated its rows.
func resultsOf(input []Edge) Results {
	n, port := input[0].From, input[0].Port
	switch {
	case len(input) > 1 || n == nil || port == errorsPort || n.IsLate(port):
		return Results{}
	case n.Kind == Source:
		return Results{Time: cmp.Or(n.EventTime, &EventTime{}).Field}
	case port == "" && emitsWindows(n):
		return windowResults(n)
	case len(n.Inputs) > 1:
		return Results{}
	}
	r := resultsOf(n.Inputs[0])
	if n.Op.Regroups {
		return r
	}
	kept := func(names ...string) []string {
		return outputTable(&operators.Plan{PassesThrough: n.Op.PassesThrough, Through: n.Op.Through}, []*operators.Table{{Key: names}}).Key
	}
	r.Key = kept(r.Key...)
	r.Time = cmp.Or(kept(r.Time)...)
	r.Final = cmp.Or(kept(r.Final)...)
	if n.Op.Key != nil || !n.Op.InPlace && !n.Op.PassesThrough {
		r.Key = nil
	}
	return r
}

// emitsWindows reports whether an operator's rows are the results of windows, other than trailing ones.
func emitsWindows(n *Node) bool {
	w := n.Config.Values["window"].Sub
	return n.Op.Timing != nil && w != nil && n.Schema.Index(windowStart) >= 0 && !w.Values["last"].Set && !w.Values["last_rows"].Set && !w.Values["next"].Set
}

func windowResults(n *Node) Results {
	window := n.Config.Values["window"].Sub.Values
	r, step := Results{Time: windowStart, Windows: "closed", Grid: n.Op.Timing.Grid}, window["tumbling"]
	if n.Table != nil && n.Schema.Index(finalColumn) >= 0 {
		r.Windows, r.Final = "open", finalColumn
	}
	if w := window["hopping"]; w.Set && w.Sub != nil {
		step = w.Sub.Values["slide"]
	}
	if w := window["cumulative"]; w.Set && w.Sub != nil { // its steps share their start
		step, r.Time = w.Sub.Values["step"], windowEnd
	}
	if r.Step = step.Text; r.Step != "" && n.Verb == "aggregate" {
		r.Key = append(slices.Clone(n.Op.Key[0]), r.Time)
	}
	return r
}
