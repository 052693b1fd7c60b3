package upgrade

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/text/shell"
	"github.com/millrace/millrace/operators"
)

// This file is the first step of a plan. It compares each keyed operator with its stored state, and classifies the
// change. rebuild_plan.go then decides what to do about it.

// change is what has happened to an operator since its state was written: a row of the package's table.
type change uint8

const (
	unchanged change = iota
	stale            // its state fits, but a rebuild may correct it
	unfit            // it can start neither with its stored state nor with empty state
	unusable         // no rebuild helps: it was removed, or would get rows a second time
)

// An operator that is added in front of existing state is an edit of that state's input, and so sees only later rows.
// But the epoch records a verdict and a loss, so that a rebuild can add the earlier rows at any time.
const addedLate = "it was added after input was read, and lacks those rows"

const isNew = "it is new"

// findChanges returns the change of each keyed operator, and of stored state whose operator was removed, sorted by
// name.
func findChanges(p *planner) []OperatorState {
	var all []OperatorState
	had, has := p.Recorded.Epoch.Names.Owners(dsl.Operator), p.last.Names.Owners(dsl.Operator)
	for _, f := range p.plan.Stages {
		all = append(all, changeOf(p, f.Head))
	}
	for _, as := range slices.Sorted(maps.Keys(p.stored)) {
		lostEarlier := had[as] == ""
		if entries := p.stored[as].entries(); has[as] == "" && entries > 0 && !lostEarlier {
			all = append(all, removed(OperatorState{Operator: cmp.Or(had[as], as), Entries: entries, stableName: as}))
		}
	}
	slices.SortFunc(all, func(a, b OperatorState) int { return strings.Compare(a.Operator, b.Operator) })
	return all
}

// changeOf classifies the change of one keyed operator. In the switch, the first case that applies gives the reason.
func changeOf(p *planner, n *dsl.Node) OperatorState {
	s := OperatorState{Operator: n.Name, Fate: StateKept, stableName: p.last.Names.Of(n), node: n}
	stored := p.stored[s.stableName]
	s.Entries = stored.entries()
	columns, misfit := conversionOf(p, n), p.past.whyPartUnfit(n)
	moved := p.past.whyMoved(n)
	s.discard = discardOf(p.past, columns)
	switch {
	case p.changelogLost() && !p.past.isNew(n): // it is unknown which operators' records are lost
		s.set(unfit, p.Changelog.Error())
		if p.last.Sinks.HasLedgers { // the sinks' ledgers were in the changelog too
			s.Reason += ", so results that were provisional at the end of the last run may be written again"
		}
	case p.past.interrupted(n):
		s.set(unfit, "a rebuild of its state was interrupted")
	case p.changesKind(n):
		s.set(unfit, describeKindChange(n))
	case slices.Contains(p.Recorded.Epoch.Lacking, s.stableName):
		s.set(unfit, lacksRowsInTransit)
	case p.last.RetractsOtherRows(columns.former(n), &p.Recorded.Epoch):
		s.set(unfit, cmp.Or(p.last.Verdicts.Outside(n).Reason, "its expressions or the way from its table have changed, so updates and deletes would not match the rows that it holds"))
	case p.past.lacksTables(n):
		s.set(unfit, "it is new, and lacks the table rows that earlier runs have read")
	case misfit != "":
		s.set(unfit, misfit)
	case moved != "":
		s.set(unfit, moved)
	case p.past.needsEarlierRows(n), p.past.isNew(n) && p.past.hadInput(n) && slices.Contains(p.policy.Rebuild, n.Name):
		s.set(unfit, isNew)
	case columns != nil:
		s.set(unfit, columns.reason())
		s.conversion = columns
	case s.Entries > 0 || stored != nil && (p.rebuildRequested(n) || p.hasDroppedRows(n)):
		compareState(p, &s, stored.layout)
	default:
		s.absent = true
	}
	if s.change != unfit && p.past.isAddedLate(n) {
		s.set(stale, cmp.Or(s.Reason, addedLate))
		s.stale, s.verdict = []*dsl.Node{n}, addedLate
	} else if s.cause == isNew && p.policy.drops(n.Name) {
		s.stale, s.verdict = []*dsl.Node{n}, addedLate
	}
	checkClock(p, &s)
	addLosses(p, &s)
	if (s.Entries > 0 || n.Op.ReadsClock) && p.setBack.invalidates(p.plan, n) {
		s.set(unusable, "its state depends on the order of rows in time, so its time cannot be set back")
		s.Remedy = "to keep it, and wait until the clock has caught up, run without --drop-state"
	}
	if !s.absent && plan.DownstreamOf(p.plan.Graph, p.Resume.Rewound...)[n] {
		s.set(unusable, "its state holds rows that would be read again, because "+p.Resume.DescribeMoves())
		s.Remedy = "to reprocess with the right state, use " + shell.Rewind(p.plan.Graph.Name, "TIME") +
			"; to set them back, run with --moved-offsets undo; to keep its state and have those rows count twice or be late, with --moved-offsets accept"
	}
	return s
}

// hasDroppedRows reports whether an operator may have had rows even if its state is empty.
func (p *planner) hasDroppedRows(n *dsl.Node) bool {
	return p.last.Operators.HasForgotten(n) || plan.FiltersByClock(n) && p.past.existed(n) || p.needsEmittedRows(n) || p.changesKind(n)
}

func (s *OperatorState) set(c change, reason string) {
	s.change = c
	s.cause, s.Reason = reason, reason
}

// compareState finds out whether an operator can use the state that the changelog has for it.
func compareState(p *planner, s *OperatorState, layout *statelayout.Stored) {
	n, lack := s.node, p.lacks[s.node]
	why := whyUnreadable(n.Op, layout)
	if why != "" && n.PartOf != "" && layout.Version == n.Op.StateVersion { // the layouts name generated columns
		why = "its keys, its window, its condition or the columns that it stores have changed"
	}
	if why == "" && lack != nil && !lack.Optional {
		why, s.acceptsNulls = lack.Text, lack.nullsFit
	}
	if why == "" && p.past.needsForgottenWindows(n) {
		why = hasForgotten
	}
	if why == "" {
		why = planRefill(p, s, layout)
	}
	if why != "" && (s.Entries > 0 || p.hasDroppedRows(n)) { // its sinks can have results even if its state is empty
		s.set(unfit, why)
		return
	}
	describeKept(p, s, layout)
	if doubt := cmp.Or(why, requestedStaleReason(p, n), p.past.staleReason(n)); doubt != "" {
		s.set(stale, doubt)
	}
	if lack != nil && lack.Optional {
		s.set(stale, lack.Text+"; it is null in them")
		s.warn = true
		s.stale, s.verdict = []*dsl.Node{n}, nullsHeld
	}
}

// describeKept sets the fate and the reason for state that fits, if the plan has something to report about it.
func describeKept(p *planner, s *OperatorState, layout *statelayout.Stored) {
	n := s.node
	if layout != nil && (layout.Version < n.Op.StateVersion || !layout.Equal(n.Op.StateLayout)) {
		s.Fate, s.Reason = StateMigrated, "it is written in a newer format, which older programs refuse"
	}
	if s.Fate == StateMigrated && plan.FiltersByClock(n) {
		s.Reason = "it holds all rows that its new bounds need"
	}
	if s.refill != nil {
		s.Reason = "it stores other columns now; the run takes them from the state of its tables"
	}
	if t := n.Op.Timing; layout != nil && t != nil && t.FormerLayout != nil && layout.Equal(*t.FormerLayout) {
		s.Reason = "its open windows finish on their old grid, and later ones follow the zone"
	}
	was := p.Recorded.Epoch.Names.Owners(dsl.Operator)[s.stableName]
	if p.past.isNew(n) {
		s.Reason, s.warn = "an earlier version of the pipeline left it; rows that were read since are not in it", true
	} else if was != "" && was != n.Name {
		s.Reason = "it was " + was
	}
}

// requestedStaleReason returns a reason to rebuild an operator that counts only if --rebuild-state covers the operator,
// or "".
func requestedStaleReason(p *planner, n *dsl.Node) string {
	as := p.last.Names.Of(n)
	switch {
	case !p.rebuildRequested(n):
		return ""
	case p.LostRows && p.past.existed(n):
		return "it may lack rows that were lost between shards"
	case plan.ReadsOnlyTables(n) && p.Recorded.Epoch.Fingerprints.IsAssumed(as):
		return "an older Millrace built its state, and did not notice every edit"
	case slices.Contains(p.policy.Rebuild, n.Name) && p.past.staleReason(n) == "" && p.last.Fingerprints.CodeMayDiffer(n):
		return "its Go code or its settings may have changed"
	case p.last.Fingerprints.MayHoldOldRows(n) && p.past.staleReason(n) == "":
		return "it has kept the rows that were read last, which may not be the newest"
	}
	return ""
}

// addLosses adds the recorded losses of kept state to the plan's reason. It marks the state as stale if a rebuild could
// end such a loss.
func addLosses(p *planner, s *OperatorState) {
	if s.change == unfit {
		return
	}
	for _, l := range p.last.Provenance.Losses(s.node) {
		if s.Reason == addedLate {
			s.Reason = ""
		}
		s.Reason, s.absent = strings.TrimPrefix(s.Reason+"; "+l.Text(), "; "), false
		if !l.Final && !l.Unread && l.Columns == nil && s.change == unchanged {
			s.change, s.onlyLoss = stale, true
		}
	}
}

// whyUnreadable returns why an operator cannot read stored state. It returns "" if the operator can, possibly after a
// refill.
func whyUnreadable(op *operators.Plan, stored *statelayout.Stored) string {
	if stored == nil {
		return ""
	}
	if !sameRows(stored.Layout, op.StateLayout) {
		if op.ReadsLayout == nil {
			return op.StateLayout.Mismatch(stored.Layout).Error()
		}
		if err := op.ReadsLayout(stored.Layout); err != nil {
			return err.Error()
		}
	}
	if stored.Version < cmp.Or(op.OldestState, op.StateVersion) || stored.Version > op.StateVersion {
		return fmt.Sprintf("its state has version %d, and this program reads version %d", stored.Version, op.StateVersion)
	}
	return ""
}

// removed describes stored state that no operator uses.
func removed(s OperatorState) OperatorState {
	s.set(unusable, "no operator in the file uses its state")
	s.Remedy = fmt.Sprintf("if it has another name now, give that operator `was: %s`", s.Operator)
	if owner, _, isPart := strings.Cut(s.Operator, "."); isPart {
		s.Remedy = fmt.Sprintf("if %s has another name now, give it `was: %[1]s`", owner)
	}
	return s
}
