package upgrade

import (
	"context"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// rebuildUnit is a set of operators that can be rebuilt only together. A table sends each row once, and retracts it
// later. So every operator that holds rows of the table, called a holder, is rebuilt with the table.
type rebuildUnit struct {
	*backfillPlan
	members []*dsl.Node
	// emptied are the members whose streams cannot be read at all. They get only their tables.
	emptied []*dsl.Node
	// lost has the gaps that would cost the members rows which their state has now. The rebuild then needs at least
	// --accept-gap. lacking has the other gaps.
	lost, lacking []gap
}

// unitOf plans the rebuild of some operators, or of the holders of a source's table.
func (r *rebuildPlanner) unitOf(ctx context.Context, seeds ...*dsl.Node) (*rebuildUnit, error) {
	u, err := r.closeOver(ctx, seeds)
	if err != nil {
		return nil, err
	}
	// An operator that reads a table of windows gets the final windows from a replay. If the table is stale, those
	// differ from the windows that it has emitted, so try to rebuild the table too.
	for _, f := range r.p.plan.Stages {
		if n := f.Head; u.graph.replaysFinals(n) && r.p.past.staleReason(n) != "" {
			seeds = append(slices.Clip(seeds), n)
		}
	}
	if u.isWhole() || includes(u.members, seeds) {
		return u, nil
	}
	wider, err := r.closeOver(ctx, seeds)
	if err == nil && wider.blocked == "" && wider.isWhole() {
		return wider, nil
	}
	return u, err
}

// isWhole reports whether the members get all their input, including the rows of final windows that they then forget.
func (u *rebuildUnit) isWhole() bool {
	lacksFinals := func(n *dsl.Node) bool { return plan.DropsFinalWindows(n) && len(u.allGapsOf(n)) > 0 }
	return len(u.lost)+len(u.lacking) == 0 && !slices.ContainsFunc(u.members, lacksFinals)
}

// closeOver returns the unit that contains seeds. It adds members until the backfill computes every operator that it
// would otherwise leave inconsistent, and empties members until the backfill can open all its sources.
func (r *rebuildPlanner) closeOver(ctx context.Context, seeds []*dsl.Node) (*rebuildUnit, error) {
	u := &rebuildUnit{members: holdersOf(r.p.plan, withNewTables(r.p.past, seeds)...)}
	var unreadable []gap
	for {
		var err error
		if u.backfillPlan, err = r.backfillWith(ctx, u.members, u.emptied); err != nil {
			return nil, err
		}
		if more := holdersOf(r.p.plan, snapshotsOf(u.graph)...); !includes(slices.Concat(r.rebuilt, r.reloaded, u.members), more) {
			u.members = holdersOf(r.p.plan, slices.Concat(u.members, more)...)
			continue
		}
		n := u.firstUnreadable()
		if n == nil {
			break
		}
		if slices.Contains(u.emptied, n) { // even the member's tables cannot be read
			u.blocked = causeOf(u.unreadable(n))
			break
		}
		u.emptied, unreadable = append(u.emptied, n), append(unreadable, u.unreadable(n)...)
	}
	for _, n := range u.members {
		gaps := u.gapsOf(n)
		if len(unreadable) > 0 && (len(gaps) > 0 || slices.Contains(u.emptied, n)) {
			gaps = unreadable
		}
		keepsLess := u.graph.keepsOnlyWinners(n) || r.replacesStoredColumns(u.graph, n)
		u.lost = append(u.lost, r.gapsOfFormerWindows(u.backfillPlan, n)...)
		for _, g := range gaps {
			if r.states[n].hasState(r.p) && !g.givenUp && !r.p.past.onlyForgotten(n, g) && (!g.keptRows || keepsLess || aggregatesNulls(r.p.plan, n, g)) {
				u.lost = append(u.lost, g)
			} else {
				u.lacking = append(u.lacking, g)
			}
		}
	}
	return u, nil
}

// shortfall returns a clause for a message about the gaps of the rebuild, or "". The clause begins with incomplete if a
// gap reaches the new state.
func (u *rebuildUnit) shortfall(incomplete string) string {
	gaps := slices.Concat(u.lost, u.lacking)
	switch {
	case len(gaps) == 0:
		return ""
	case !slices.ContainsFunc(gaps, func(g gap) bool { return !g.ofFormerWindows }):
		return "; a rebuild discards results that cannot be computed again, because " + describeGaps(gaps)
	}
	return "; " + incomplete + ", because " + describeGaps(gaps)
}

// firstUnreadable returns a member with a source that cannot be read again, or nil. A lookup comes last, since the
// backfill may read the lookup's stream only for the other members.
func (u *rebuildUnit) firstUnreadable() (found *dsl.Node) {
	for _, n := range u.members {
		if len(u.unreadable(n)) > 0 && (found == nil || !rowsAffectLaterResults(found) && rowsAffectLaterResults(n)) {
			found = n
		}
	}
	return found
}

// backfillWith plans the backfill for all operators that are rebuilt or reloaded so far, plus members. Operators in
// emptied are only reloaded.
func (r *rebuildPlanner) backfillWith(ctx context.Context, members, emptied []*dsl.Node) (*backfillPlan, error) {
	rebuilt := without(union(r.rebuilt, members), emptied)
	r.setReopening(rebuilt)
	return r.p.planRebuild(ctx, rebuilt, without(union(r.reloaded, emptied), rebuilt))
}

// snapshotsOf returns the sources of which a backfill takes a new snapshot. Their positions move to it, so
// every holder of their tables must be loaded from it.
func snapshotsOf(g *backfillGraph) []*dsl.Node {
	return slices.DeleteFunc(g.sources(), func(n *dsl.Node) bool { return !n.Source.ReplaysAhead })
}

// holdersOf returns, in the graph's order, the keyed operators in from, and the operators whose state holds rows of
// their tables: tables that are computed from those tables, and joins of them with streams.
func holdersOf(p *plan.Plan, from ...*dsl.Node) (holders []*dsl.Node) {
	carries := map[*dsl.Node]bool{}
	for _, n := range p.Graph.Nodes {
		fed := slices.ContainsFunc(slices.Concat(n.Inputs...), func(e dsl.Edge) bool { return carries[e.From] && !plan.CarriesRejected(e) })
		if !fed && !slices.Contains(from, n) || plan.EmitsChanges(n) && !slices.Contains(from, n) {
			continue
		}
		carries[n] = !plan.Keyed(n) || n.Table != nil
		if plan.Keyed(n) {
			holders = append(holders, n)
		}
	}
	return holders
}

// withNewTables adds to some nodes the new operators whose tables they read, directly or through each other.
func withNewTables(p past, nodes []*dsl.Node) []*dsl.Node {
	all := slices.Clone(nodes)
	for i := 0; i < len(all); i++ {
		if plan.Keyed(all[i]) {
			all = union(all, slices.DeleteFunc(plan.Origins(all[i]), func(origin *dsl.Node) bool { return !plan.Keyed(origin) || p.existed(origin) }))
		}
	}
	return all
}

func includes(all, some []*dsl.Node) bool { return len(without(some, all)) == 0 }

func union(a, b []*dsl.Node) []*dsl.Node {
	all := slices.Clone(a)
	for _, n := range b {
		if !slices.Contains(all, n) {
			all = append(all, n)
		}
	}
	return all
}

func without(all, some []*dsl.Node) []*dsl.Node {
	return slices.DeleteFunc(slices.Clone(all), func(n *dsl.Node) bool { return slices.Contains(some, n) })
}
