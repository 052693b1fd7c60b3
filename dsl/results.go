package dsl

import (
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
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
	// Time is the timestamp or date column that dates a row, if there is one.
	Time string `json:"time,omitempty"`
	// Guessed is set if no column is known to show the event time or the window. Time is then a likely one, or "".
	Guessed bool `json:"time_guessed,omitzero"`
	// Windows is "closed" for the results of closed windows, and "open" if those of open ones are among them. It is
	// "" for corrected windows, which are a table like any other.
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
	r := sink.results.Results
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
	r.Time = timeOf(sink, r.Key)
	r.Guessed = sink.Dating.times[r.Time] == 0
	return r
}

// timeOf returns the column that dates the rows of a sink best, or "". In a table a time in the key goes first,
// since the others move as the row changes.
func timeOf(sink *Node, key []string) string {
	s, d := sink.Schema, sink.Dating
	var names []string
	if sink.Table != nil && !slices.Contains(key, d.column()) {
		names = slices.DeleteFunc(slices.Clone(key), func(name string) bool { return d.times[name] == 0 })
		names = slices.Concat(names, []string{windowStart}, timestamps(s, key))
	}
	for _, name := range slices.Concat(names, []string{d.column(), windowStart}, timestamps(s, key), timestamps(s, s.Names()), key) {
		if isTime(s, name) {
			return name
		}
	}
	return ""
}

// timestamps returns those of some columns that are timestamps.
func timestamps(s *columnar.Schema, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return kindOf(s, name) != columnar.Timestamp })
}

// results is what planning carries forward of Results.
type results struct {
	Results
	joined bool // Key has come through a join
}

// carryResults sets the Dating and the results of all nodes.
func carryResults(g *Graph) {
	for _, n := range g.Nodes {
		switch n.Kind {
		case Source:
			n.Dating = sourceDating(n)
		case Sink:
			n.Dating, n.results = arrivingResults(n.Inputs[0])
		default:
			n.Dating, n.results = operatorResults(n)
		}
	}
}

// arrivingResults describes the rows of an input.
func arrivingResults(input []Edge) (d Dating, r results) {
	if input[0].hasResults() {
		d, r = input[0].From.Dating, input[0].From.results
	}
	if len(input) == 1 {
		return d, r
	}
	others, o := arrivingResults(input[1:])
	merged := Results{Windows: same(r.Windows, o.Windows), Step: same(r.Step, o.Step), Grid: same(r.Grid, o.Grid), Final: same(r.Final, o.Final)}
	return d.merged(others), results{Results: merged}
}

// operatorResults describes the rows of an operator. Of several inputs it follows the one that dates them best.
func operatorResults(n *Node) (best Dating, r results) {
	if isWindowed(n) {
		d := windowDating(n)
		if n.Op.Corrected != nil { // no watermark orders its rows, or makes them final
			d.Windows, d.Holder = nil, nil
			d.anyOrder, d.moved = true, true
		}
		r.Results = windowResults(n)
		if r.Step != "" {
			r.Key = append(slices.Clone(n.Op.Key[0]), d.column())
		}
		return d, r
	}
	most := -1
	for i, edges := range n.Inputs {
		if len(n.Inputs) > 1 && n.Table == nil && n.inputTables[i] != nil {
			continue // it only adds columns to the rows of a stream
		}
		d, in := arrivingResults(edges)
		d, in = d.through(n, i), in.through(n, i)
		if d.Start != "" && d.Start == best.Start {
			d.Windows = union(best.Windows, d.Windows)
			best.Windows = d.Windows
		}
		if rank := rankInput(n, i, d, in); rank > most {
			best, r = d, in
			most = rank
		}
	}
	if n.Verb == "top" && n.Op.Timing != nil && n.Schema.Index(windowStart) >= 0 {
		r = results{Results: windowResults(n)}
	}
	return best, r
}

// isWindowed reports whether an operator emits a row for each window. A trailing window passes its rows on.
func isWindowed(n *Node) bool {
	return n.Verb == "aggregate" && n.WindowTiming() != nil && n.Op.Through == nil
}

// rankInput returns how well an input describes the rows of a join; d and r are as they come out of it.
func rankInput(n *Node, input int, d Dating, r results) (rank int) {
	column := n.Schema.Index(d.column())
	for _, holds := range []bool{ // the most important first
		column >= 0,
		column >= 0 && !n.Schema.Columns[column].Type.Nullable,
		n.Table != nil && slices.Contains(n.Table.Key, d.Start),
		len(n.Inputs) > 1 && n.inputTables[input] == nil,
		r.Key != nil,
		r.Windows != "",
	} {
		rank *= 2
		if holds {
			rank++
		}
	}
	return rank
}

// through returns the results of an operator, given those of one of its inputs.
func (r results) through(n *Node, input int) results {
	var key []string
	for _, name := range r.Key {
		key = append(key, nameAfter(n, input, name))
	}
	r.Key, r.Final = nil, nameAfter(n, input, r.Final)
	switch op := n.Op; {
	case slices.Contains(key, ""):
	case op.Regroups, op.Key == nil && (op.InPlace || op.PassesThrough):
		r.Key = key
	case n.Verb == "join" && op.Key != nil && joinsOnce(n, input):
		r.Key, r.joined = key, true
	}
	return r
}

// joinsOnce reports whether each row of a join has a row of one input, and no two have the same.
func joinsOnce(n *Node, input int) bool {
	other := 1 - input
	switch keep := n.Config.Get("keep").Text; {
	case keep == "matched" || keep == "unmatched":
		return input == 0
	case keep == "full" || keep == [2]string{"left", "right"}[other]:
		return false
	}
	_, partners := arrivingResults(n.Inputs[other])
	key := partners.Key
	if t := n.inputTables[other]; t != nil {
		key = t.Key
	}
	return key != nil && !slices.ContainsFunc(key, func(name string) bool { return !slices.Contains(n.Op.Key[other], name) })
}

// windowOf returns the `window` of an operator, or nil.
func windowOf(n *Node) map[string]spec.Value {
	if w := n.Config.Values["window"].Sub; w != nil {
		return w.Values
	}
	return nil
}

func windowResults(n *Node) Results {
	window := windowOf(n)
	r, step := Results{Windows: "closed", Grid: n.WindowTiming().Grid}, window["tumbling"]
	if n.Op.Corrected != nil {
		r.Windows = ""
	} else if n.Table != nil && n.Schema.Index(finalColumn) >= 0 {
		r.Windows, r.Final = "open", finalColumn
	}
	if w := window["hopping"]; w.Set && w.Sub != nil {
		step = w.Sub.Values["slide"]
	}
	if w := window["cumulative"]; w.Set && w.Sub != nil {
		step = w.Sub.Values["step"]
	}
	r.Step = step.Text
	return r
}
