package dsl

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/spec"
)

// A result is final only if the file says when: by a bound on the disorder of a source's rows, or by an operator's lateness.
// Without either, an aggregate has corrected windows, and whatever needs final results is refused here.

// boundRule is the rule of those refusals.
const boundRule = "out-of-order"

// unorderedSources returns the sources whose rows can reach the edges in any order of event time.
func (r *reader) unorderedSources(edges []Edge) (sources []*Node) {
	seen := map[*Node]bool{}
	for todo := slices.Clone(edges); len(todo) > 0; todo = todo[1:] {
		n := todo[0].From
		if !todo[0].hasResults() || seen[n] || n.Table != nil || r.byName[n.Name].decided {
			continue
		}
		seen[n] = true
		if n.EventTime != nil && !n.EventTime.Closes && r.byName[n.Name].tableOp == nil {
			sources = append(sources, n)
		}
		todo = append(todo, slices.Concat(n.Inputs...)...)
	}
	return sources
}

// checkBound refuses an operator that would make its results final on a guess.
func (r *reader) checkBound(d *draft, unordered []*Node) {
	timing := d.Op.Timing
	if timing == nil || unordered == nil || timing.Lateness > 0 || d.Config.Values["lateness"].Set || windowOf(d.Node)["lateness"].Set {
		return
	}
	e := r.errorf(d.verbPos, boundRule, "%s gives final results, so it must know how far out of order the rows of %s can be", d.inFile(), nodeNames(unordered))
	e.Hint = boundLines(unordered)
	if d.part == nil && windowOf(d.Node)["longest"].Set {
		e.Hint += "; or remove longest, so that any row corrects its session"
	}
}

// boundLines says what to write in some sources to bound their disorder.
func boundLines(sources []*Node) string {
	var lines []string
	for _, n := range sources {
		line := "add out_of_order: 5s to the event_time of " + n.Name
		if et := n.EventTime; et.Field != "" && !et.hasOptions {
			line = fmt.Sprintf("write event_time: {field: %s, out_of_order: 5s} in %s", et.Field, n.Name)
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, ", and ") + ", with the longest delay of a row (out_of_order: 0s suits sorted rows, and keeps the results of v0.3.0)"
}

func nodeNames(nodes []*Node) string {
	var names []string
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	return strings.Join(names, " and ")
}

// correction describes rows that are a table only because the windows upstream are corrected.
type correction struct {
	window    *Node   // nil for any other rows
	unordered []*Node // the sources that lack a bound
}

// correctionOn returns the first correction among the rows of some edges.
func (r *reader) correctionOn(edges []Edge) correction {
	for _, e := range edges {
		if e.hasResults() && r.byName[e.From.Name].correction.window != nil {
			return r.byName[e.From.Name].correction
		}
	}
	return correction{}
}

// correctionOf returns the correction of an operator's rows. An operator of the file that emits a table of any input ends it.
func (r *reader) correctionOf(d *draft, unordered []*Node) correction {
	followsInput := d.Op.Key == nil || d.part != nil || d.Verb == "join" && !d.Config.Values["regular"].Bool
	switch {
	case d.Op.Corrected != nil:
		return correction{d.Node, unordered}
	case d.Table != nil && followsInput:
		return r.correctionOn(slices.Concat(d.Inputs...))
	}
	return correction{}
}

// rulesOfTables begin the rules of the errors that a node can get because it reads a table in place of a stream.
var rulesOfTables = []string{"table-", "join-", "event-time", "sql-unsupported"}

// suggestBound adds a remedy to those errors of a node that final windows upstream would avoid.
func (r *reader) suggestBound(d *draft, errs spec.Errors) {
	edges := slices.Concat(d.Inputs...)
	if d.query != nil {
		for _, part := range d.query.parts {
			edges = append(edges, Edge{From: part})
		}
	}
	c := r.correctionOn(edges)
	for _, e := range errs {
		ofTables := slices.ContainsFunc(rulesOfTables, func(rule string) bool { return strings.HasPrefix(e.Rule, rule) })
		if c.window == nil || !ofTables && (e.Rule != "unknown-column" || !strings.Contains(e.Msg, `"`+finalColumn+`"`)) {
			continue
		}
		if e.Hint != "" {
			e.Hint += "; or, "
		}
		e.Hint += fmt.Sprintf("to make the windows of %s final, %s", c.window.inFile(), boundLines(c.unordered))
	}
}

// allowsChanges reports whether a sink that cannot replace rows may get the changes of a table. If the table consists of
// corrected windows, the file must ask for that. A terminal keeps nothing that could be mistaken for the result.
func (c correction) allowsChanges(sink *Node) bool {
	return c.window == nil || c.window.Config.Values["emit"].Set || sink.Verb == "stdout"
}

// refusal returns the error for a sink that takes no changes.
func (c correction) refusal(sink *draft) *spec.Error {
	e := spec.Errorf(sink.verbPos, boundRule, "the sink %s cannot take a row back, but any later row can correct a window of %s", sink.Name, c.window.inFile())
	beside := "window"
	if c.window.part != nil {
		beside = "query"
	}
	e.Hint = fmt.Sprintf("for final rows, %s; for every change, add emit: on_change beside the %s of %s", boundLines(c.unordered), beside, c.window.inFile())
	return e
}

// checkSingleWrites refuses the sinks that take no changes, unless all input ends.
func (r *reader) checkSingleWrites() {
	endless := slices.ContainsFunc(r.drafts, func(d *draft) bool { return d.Source != nil && !d.Source.Bounded })
	for _, d := range r.drafts {
		if d.singleWrite != nil && endless {
			r.report(d.singleWrite)
		}
	}
}

// CheckResumable returns an error if the pipeline may run only with temporary state, which writes each table once. A later
// run over input that has grown would have to correct the rows of a sink that cannot do that.
func (g *Graph) CheckResumable() error {
	var errs spec.Errors
	for _, n := range g.Nodes {
		if n.singleWrite != nil {
			e := *n.singleWrite
			e.Hint += "; or run without --data and --brokers, which writes each window once"
			errs = append(errs, &e)
		}
	}
	if errs == nil {
		return nil
	}
	return errs
}

// WindowTiming describes the windows of an operator, whether they are final or corrected. It returns nil if the operator
// uses no event time.
func (n *Node) WindowTiming() *operators.Timing { return cmp.Or(n.Op.Timing, n.Op.Corrected) }

// inFile returns the name of an operator, or that of its query. Unlike written, it works while the file is planned.
func (n *Node) inFile() string {
	if n.query != nil {
		return n.query.name
	}
	return n.Name
}
