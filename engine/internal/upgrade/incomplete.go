package upgrade

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
)

// An operator on a stream can start anywhere. One on a table cannot: the table retracts earlier
// rows, so the operator must have seen all of them, through the same expressions. Otherwise its
// results would stay wrong, and the run refuses to start.

// incompleteStates returns the operators whose state lacks rows that earlier runs have read, if
// they need those rows or StatePolicy.Rebuild names them.
func (p *planner) incompleteStates() []OperatorState {
	var all []OperatorState
	for _, f := range p.plan.Stages {
		n := f.Head
		s := OperatorState{Operator: n.Name, as: p.last.StableName(n), unreadable: n}
		switch {
		case p.interrupted(n):
			s.Reason = "a rebuild of its state was interrupted"
		case p.Recorded.Epoch.Names == nil:
			continue // the first release recorded no operators, and had no tables
		case p.last.RetractsOtherRows(n, &p.Recorded.Epoch):
			s.Reason = cmp.Or(p.last.OutsideVerdict(n).Reason, "its expressions or the way from its table have changed, so updates and deletes would not match the rows that it holds")
		case p.existed(n) && p.LostRows && p.rebuildRequested(n):
			s.Fate = StateKept
			s.Reason = "it may lack rows that were lost between shards"
			s.unreadable = nil
			s.mixed = n
		case p.existed(n):
			continue
		case p.hadInput(p.olderTables(n)...):
			s.Reason = "it is new, and lacks the table rows that earlier runs have read"
		case slices.Contains(p.policy.Rebuild, n.Name) && p.hadInput(n):
			s.Reason = "it is new"
		default:
			continue
		}
		all = append(all, s)
	}
	return all
}

// interrupted reports whether a rebuild has replaced only a part of an operator's state.
func (p *planner) interrupted(n *dsl.Node) bool {
	return p.Recorded.Epoch.Replacing(p.last.StableName(n))
}

// abandoned returns the stable names whose state an interrupted rebuild began to write for operators
// that neither the last epoch nor the file has. No later operator may find that state.
func (p *planner) abandoned() []string {
	last := &p.Recorded.Epoch
	had, has := last.Names.Owners(dsl.Operator), p.last.Names.Owners(dsl.Operator)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(last.Layouts)), func(as string) bool {
		return !last.Replacing(as) || had[as] != "" || has[as] != "" || slices.Contains(p.last.Dropped, as)
	})
}

// existed reports whether the last epoch had a keyed operator.
func (p *planner) existed(n *dsl.Node) bool {
	return p.Recorded.Epoch.Names.Owners(dsl.Operator)[p.last.StableName(n)] != ""
}

// olderTables returns the tables that an operator reads, without those that begin empty in this run.
func (p *planner) olderTables(n *dsl.Node) []*dsl.Node {
	return slices.DeleteFunc(plan.Origins(n), func(origin *dsl.Node) bool { return plan.Keyed(origin) && !p.existed(origin) })
}

// withNewTables returns n and the new operators whose tables it reads, directly or through each other.
func (p *planner) withNewTables(n *dsl.Node) []*dsl.Node {
	all := []*dsl.Node{n}
	for _, origin := range plan.Origins(n) {
		if plan.Keyed(origin) && !p.existed(origin) {
			all = append(all, p.withNewTables(origin)...)
		}
	}
	return all
}

// hadInput reports whether an earlier run has read a source that feeds one of the nodes.
func (p *planner) hadInput(nodes ...*dsl.Node) bool {
	return slices.ContainsFunc(plan.UpstreamOf(p.plan.Graph, nodes), func(n *dsl.Node) bool {
		if n.Kind != dsl.Source {
			return false
		}
		for partition, offset := range p.Recorded.Epoch.Offsets {
			if offset > 0 && strings.HasPrefix(partition, p.plan.SourceTopic(n)+"/") {
				return true
			}
		}
		for k, s := range p.Recorded.Splits {
			if k.Source == p.last.StableName(n) && s.Position != nil {
				return true
			}
		}
		return false
	})
}

// doubt returns why a rebuild may correct the readable state of an operator, or "".
func (p *planner) doubt(n *dsl.Node) string {
	as := p.last.StableName(n)
	if v, stale := p.last.Verdict(n); stale {
		return v.Reason
	}
	if plan.ReadsOnlyTables(n) { // it follows them, whatever happens further upstream
		if p.Recorded.Epoch.Assumes(dsl.Operator, as, as) && p.rebuildRequested(n) {
			return "an older Millrace built its state, and did not notice every edit"
		}
	} else if made := p.Recorded.Epoch.UpstreamHashes[as]; made != "" && made != committed.UpstreamHash(p.plan.Graph, n) {
		return "upstream expressions have changed, so its state mixes rows of both versions"
	} else if made := p.last.Fingerprints.Expressions[as]; made != "" && made != committed.OwnExpressions(p.plan, n) {
		return "its expressions have changed, so its state mixes rows of both versions"
	} else if p.formatChanged(n) {
		return "a source's format, zone or way of reading rows has changed, so its state mixes rows of both versions"
	}
	return p.renewal(n)
}

// formatChanged reports whether a source is no longer read as it was for an operator's state.
func (p *planner) formatChanged(n *dsl.Node) bool {
	return !maps.Equal(p.last.FormatsOfState(n, &p.Recorded.Epoch), p.last.SourceFormats(n, dsl.Legacy{}))
}
