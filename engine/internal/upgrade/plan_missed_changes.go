package upgrade

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// warnOfMissedChanges warns about each operator that emits the changes of a table, if the run alters that table without
// emitting changes, as a rebuild does. The operators and sinks that read the changes are then out of step with the
// table, and no backfill can correct that.
func warnOfMissedChanges(p past, all []OperatorState) {
	for i := range all {
		s, n := &all[i], all[i].node
		if n == nil || !plan.EmitsChanges(n) || !p.existed(n) || !p.hadInput(n) {
			continue
		}
		cause := whyChangesAreMissed(p, all, n)
		if cause == "" {
			continue
		}
		var readers []string
		behind := plan.DownstreamOf(p.plan.Graph, n)
		for _, r := range p.plan.Graph.Nodes {
			if behind[r] && r.Kind == dsl.Sink {
				readers = append(readers, "sink "+r.Name)
			} else if behind[r] && r != n && plan.Keyed(r) && !r.Op.Regroups {
				readers, s.stale = append(readers, r.Name), append(s.stale, r)
			}
		}
		s.verdict = fmt.Sprintf("it has missed changes from %s, which emitted none when its table was rebuilt, dropped or edited", n.Name)
		if s.Fate == StateKept {
			s.Reason = fmt.Sprintf("%s, and no changes are emitted for that, so what follows may stay out of step with the table: %s", cause, strings.Join(readers, ", "))
			s.Remedy, s.warn = "to compute that from the present table, run the pipeline under another name", true
		}
	}
}

// whyChangesAreMissed returns how the run alters the table whose changes an operator emits, or "" if it does not.
func whyChangesAreMissed(p past, all []OperatorState, n *dsl.Node) string {
	table, as := plan.PathTo(n.Inputs[0][0]).Origin, p.last.Names.Of(n)
	for _, s := range all {
		switch {
		case slices.Contains(s.rebuilds, table):
			return table.Name + " is rebuilt"
		case s.node == table && s.converted && s.conversion.edit.ChangesResults():
			return "the columns of " + table.Name + " have changed"
		case slices.Contains(s.reloads, table) && plan.ReadsOnlyTables(table):
			return table.Name + " is computed from its tables again"
		case slices.Contains(s.reloads, table) || s.Fate == StateLost && s.stableName == p.last.Names.Of(table):
			return table.Name + " loses rows"
		}
	}
	if was := p.recorded.Epoch.Fingerprints; was != nil && was.Operators[as] != "" && was.Operators[as] != p.last.Fingerprints.Next.Operators[as] {
		return fmt.Sprintf("the way from %s to it has changed", table.Name)
	}
	return ""
}
