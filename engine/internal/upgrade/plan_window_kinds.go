package upgrade

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/statelayout"
)

// A bound in a source decides whether the windows downstream are final or corrected. Neither kind can use the state of
// the other, and the readers of their results must treat them differently. So a change of kind always needs a flag, even
// if the state is empty. refresh_window_kinds.go decides what becomes of the results in the sinks.

// changesKind reports whether an operator had final windows and now has corrected ones, or the reverse.
func (p *planner) changesKind(n *dsl.Node) bool {
	if !plan.Keyed(n) || n.Op.Corrected == nil && !plan.Windowed(n) || p.past.isNew(n) {
		return false
	}
	stored := p.stored[p.last.Names.Of(n)]
	if stored == nil || stored.layout == nil {
		return false
	}
	was := stored.layout.Window
	canChange := []statelayout.WindowKind{statelayout.Tumbling, statelayout.Hopping, statelayout.Cumulative, statelayout.Session}
	return stored.layout.Kind == statelayout.Aggregate && slices.Contains(canChange, was.Kind) && was.Corrected != (n.Op.Corrected != nil)
}

// changedKindBefore returns the first operator upstream of a node for which changesKind holds, or nil.
func (p *planner) changedKindBefore(n *dsl.Node) *dsl.Node {
	upstream := plan.Feeding(p.plan.Graph, n)
	for _, f := range p.plan.Stages {
		if f.Head != n && upstream[f.Head] && p.changesKind(f.Head) {
			return f.Head
		}
	}
	return nil
}

// describeKindChange returns the reason for an operator whose windows change their kind.
func describeKindChange(n *dsl.Node) string {
	if n.Op.Corrected == nil {
		return "its windows were a table that any row could correct, and would now be final"
	}
	return "its windows were final, and would now be a table that any row can correct, because the file states no bound"
}

// keepKindRemedy returns how an operator whose windows change their kind can continue as before.
func (p *planner) keepKindRemedy(n *dsl.Node) string {
	const keep = "to keep its state and results as they are, "
	if n.Op.Corrected == nil {
		return keep + "go back to the file without out_of_order, idle, on_silence and lateness"
	}
	var sources []string
	for _, source := range plan.SourcesOf(n) {
		if source.EventTime != nil && !source.EventTime.Closes && !p.plan.IsTableSource(source) {
			sources = append(sources, "source "+source.Name)
		}
	}
	slices.Sort(sources)
	return fmt.Sprintf(keep+"add `out_of_order: 0s` to the event_time of %s, and `on_silence: advance` if the clock should still close windows when no rows come",
		strings.Join(sources, " and "))
}

// kindRemedies returns both ways for an operator whose windows change their kind. flags ask for its rebuild, which reads
// some input.
func (p *planner) kindRemedies(n *dsl.Node, flags, reads string) string {
	if n.Op.Corrected == nil {
		return fmt.Sprintf("%s; to get final results from its open windows on, run once with %s, which reads %s", p.keepKindRemedy(n), flags, reads)
	}
	return fmt.Sprintf("%s; to get corrected results instead, run once with %s, which reads %s", p.keepKindRemedy(n), flags, reads)
}

// deferToKindChanges withdraws the refusals of the operators downstream of windows whose change of kind is refused. Their
// input has changed only for that reason, and the remedies of the windows cover them.
func deferToKindChanges(p *planner, all []OperatorState) {
	for i := range all {
		s := &all[i]
		if s.node == nil || !s.Refused || s.change != unfit || p.changesKind(s.node) {
			continue
		}
		windows := p.changedKindBefore(s.node)
		if windows == nil || !slices.ContainsFunc(all, func(o OperatorState) bool { return o.node == windows && o.Refused }) {
			continue
		}
		s.Fate, s.Reads = StateRebuilt, nil
		s.Refused, s.waits = false, true
		s.Reason, s.Remedy = "it depends on results of "+windows.Name, ""
	}
}
