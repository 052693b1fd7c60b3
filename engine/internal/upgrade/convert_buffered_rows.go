package upgrade

import (
	"context"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// An operator downstream of an aggregate can hold closed windows for longer than the topic keeps their input: a monthly
// ranking holds daily results. A column that is added to the aggregate must then allow null in the held rows, even if
// the aggregate's own windows are complete. So the aggregate is converted rather than rebuilt, which makes the new call
// a late call; see convert_late_calls.go.

// unfitHolders returns the operators that hold rows of an aggregate's stream, and cannot use them as they are.
func (p *planner) unfitHolders(n *dsl.Node) (holders []*dsl.Node) {
	for _, behind := range p.plan.KeyedFrom(n) {
		stored, lack := p.stored[p.last.Names.Of(behind)], p.lacks[behind]
		if n.Table != nil || behind == n || stored.entries() == 0 || p.policy.drops(behind.Name) && !p.rebuildRequested(behind) {
			continue
		}
		if lack != nil && !lack.Optional && lack.nullsWouldFit || plan.MayStoreRows(behind) && whyUnreadable(behind.Op, stored.layout) != "" {
			holders = append(holders, behind)
		}
	}
	return holders
}

// holderNeedsNulls reports whether a replay could not give the added calls to all results that other operators hold.
func (r *rebuildPlanner) holderNeedsNulls(ctx context.Context, c *conversion) (bool, error) {
	if len(c.added) == 0 {
		return false, nil
	}
	for _, holder := range r.p.unfitHolders(c.node) {
		u, err := r.unitOf(ctx, holder)
		if err != nil || len(u.lost)+len(u.lacking) > 0 {
			return err == nil, err
		}
	}
	return false, nil
}

// wayToKeep returns advice on how an operator can keep buffered rows that lack a column, or "".
func (r *rebuildPlanner) wayToKeep(s *OperatorState) string {
	lack := r.p.lacks[s.node]
	lacks, way := lack != nil && lack.nullsWouldFit && s.cause == lack.Text, ""
	if lacks {
		way = "add |null to that column's type in the source's schema, which makes it null in those rows"
	}
	for _, up := range plan.UpstreamOf(r.p.plan.Graph, []*dsl.Node{s.node}) {
		switch other := r.states[up]; {
		case other == nil || !HasCalls(up) || !slices.Contains(r.p.unfitHolders(up), s.node):
		case other.Refused && other.LateColumns != nil:
			return "run with --rebuild-state " + up.Name + " --rebuild-state " + s.Operator + ", which makes the new columns null in the rows that it holds"
		case lacks && plan.Windowed(up): // the source's types do not decide the types of the window's results
			way = "put a map before it that gives it the columns that it had"
		}
	}
	return way
}
