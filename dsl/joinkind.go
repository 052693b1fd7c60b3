package dsl

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
)

// checkLookups refuses each join that would be a lookup in a changing table without stating that. A lookup loses the
// matches that the table gets later, and only the user knows whether those count. A query has stated it with AS OF.
func (r *reader) checkLookups() {
	for _, d := range r.drafts {
		stated, canState := d.Config.Values["lookup"]
		if r.partial || d.broken || d.part != nil || d.Op == nil || !d.Op.Lookup || !canState || stated.Bool {
			continue
		}
		at := slices.IndexFunc(d.inputTables, isTable)
		table, stream := d.Inputs[at][0], d.Inputs[1-at][0]
		if !slices.ContainsFunc(d.Inputs[at], func(e Edge) bool { return slices.ContainsFunc(sourcesOf(e.From), (*Node).KeepsChanging) }) {
			continue
		}
		r.errorf(d.verbPos, "join-kind", "%s does not say which rows of %s a row of %s gets, although that table can change",
			d.Name, table.From.shown(), stream.From.shown()).Hint =
			"add `regular: true` to the join, which keeps all rows and corrects its results when the table changes; " +
				"or add `lookup: true`, which joins each row once with the table's current rows, so that it misses later ones" +
				byTimeHint(stream.From, r.changeSource(table))
	}
}

// KeepsChanging reports whether a source can bring further rows at any time, rather than ending or being read whole.
func (n *Node) KeepsChanging() bool { return !n.Source.Bounded && !n.Source.Whole }

// byTimeHint returns the lines that make a lookup a join by time, or "" if there are none. table is nil unless it has versions.
func byTimeHint(stream *Node, table *draft) string {
	var edits []string
	for _, source := range sourcesOf(stream) {
		if source.EventTime != nil || source.Schema == nil {
			continue
		}
		time := "arrival: true"
		isTime := func(c columnar.Column) bool { return c.Type.Kind == columnar.Timestamp && !c.Type.Nullable }
		if at := slices.IndexFunc(source.Schema.Columns, isTime); at >= 0 {
			time = "field: " + source.Schema.Columns[at].Name + ", out_of_order: 1s"
		}
		edits = append(edits, fmt.Sprintf("add `event_time: {%s}` to %s", time, source.Name))
	}
	if table == nil || edits == nil {
		return ""
	}
	if !table.statesWait() {
		edits = append(edits, table.idleHint())
	}
	return "; or, for the table as of each row's time, " + strings.Join(edits, " and ")
}
