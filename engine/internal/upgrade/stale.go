package upgrade

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
)

// An operator that is added to a stream sees only later rows. That is often intended, so the run does not warn.
// But the epoch records a verdict, so that a rebuild can add the earlier rows at any time.

const addedLate = "it was added after input was read, and lacks those rows"

// planAdded notes the new operators that go without the rows of earlier runs.
func (p *planner) planAdded(all []OperatorState) []OperatorState {
	for _, f := range p.plan.Stages {
		n := f.Head
		if !p.isAddedLate(n) {
			continue
		}
		var s *OperatorState
		if all, s = p.stateOf(all, n); s.unreadable != nil {
			continue
		}
		s.mixed = n
		s.stale = []*dsl.Node{n}
		s.verdict = addedLate
		if s.Reason == "" {
			s.Reason, s.absent = addedLate, true
		}
	}
	return all
}

// isAddedLate reports whether an operator is new, and could be rebuilt from rows that earlier runs have read from streams.
func (p *planner) isAddedLate(n *dsl.Node) bool {
	return p.Recorded.Epoch.Names != nil && !p.existed(n) && !n.Op.Regroups && p.hadInput(n) && !p.hadInput(p.olderTables(n)...) && p.repeatable(n)
}

// repeatable reports whether nothing in the pipeline itself rules out a rebuild of an operator.
func (p *planner) repeatable(n *dsl.Node) bool {
	return p.backfillOf([]*dsl.Node{n}, nil).checkRepeatable() == nil
}

// isStale reports whether an operator has a verdict, or gets one for being new.
func (p *planner) isStale(n *dsl.Node) bool {
	_, recorded := p.last.Verdict(n)
	return recorded || p.isAddedLate(n)
}

// includedBehind reports whether the policy names an operator behind n whose rebuild would be wrong without
// that of n. A reader of tables follows them, stale or not, unless it is stale itself.
func (p *planner) includedBehind(n *dsl.Node) bool {
	lacks := p.lacks[n] != nil
	if len(p.policy.Rebuild) == 0 || !lacks && !p.isStale(n) {
		return false
	}
	return slices.ContainsFunc(p.plan.KeyedFrom(n), func(behind *dsl.Node) bool {
		return p.policy.rebuilds(behind.Name) && (lacks || !plan.ReadsOnlyTables(behind) || p.isStale(behind))
	})
}

// stateOf returns an operator's element of all, which it appends if there is none.
func (p *planner) stateOf(all []OperatorState, n *dsl.Node) ([]OperatorState, *OperatorState) {
	as := p.last.StableName(n)
	i := slices.IndexFunc(all, func(s OperatorState) bool { return s.as == as })
	if i < 0 {
		i, all = len(all), append(all, OperatorState{Operator: n.Name, Fate: StateKept, as: as})
	}
	return all, &all[i]
}

// planMissedChanges warns of each table whose rows become others without a change that says so. What reads the
// stream of its changes is then out of step with it, and no backfill can mend that.
func (p *planner) planMissedChanges(all []OperatorState) []OperatorState {
	for _, f := range p.plan.Stages {
		n := f.Head
		if !plan.EmitsChanges(n) || !p.existed(n) || !p.hadInput(n) {
			continue
		}
		cause := p.whyChangesAreMissed(all, n)
		if cause == "" {
			continue
		}
		var s *OperatorState
		all, s = p.stateOf(all, n)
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
	return all
}

// whyChangesAreMissed returns what happens to the table whose changes an operator emits, or "".
func (p *planner) whyChangesAreMissed(all []OperatorState, n *dsl.Node) string {
	table, as := plan.PathTo(n.Inputs[0][0]).Origin, p.last.StableName(n)
	for _, s := range all {
		switch {
		case slices.Contains(s.rebuilds, table):
			return table.Name + " is rebuilt"
		case slices.Contains(s.reloads, table) && plan.ReadsOnlyTables(table):
			return table.Name + " is computed from its tables again"
		case slices.Contains(s.reloads, table) || s.Fate == StateLost && s.as == p.last.StableName(table):
			return table.Name + " loses rows"
		}
	}
	if was := p.Recorded.Epoch.Fingerprints; was != nil && was.Operators[as] != "" && was.Operators[as] != p.last.Fingerprints.Operators[as] {
		return fmt.Sprintf("the way from %s to it has changed", table.Name)
	}
	return ""
}

// markStale makes the next epoch record the verdicts. A rebuild then clears those of its operators.
func (p *planner) markStale(found []OperatorState) {
	for _, s := range found {
		for _, n := range s.stale {
			p.last.MarkStale(n, committed.Verdict{Reason: s.verdict})
		}
	}
}
