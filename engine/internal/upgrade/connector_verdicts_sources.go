package upgrade

import (
	"context"
	"fmt"
	"strings"

	"github.com/millrace/millrace/dsl"
)

// planSourceVerdicts returns the plans for the sources that have a verdict.
func (r *rebuildPlanner) planSourceVerdicts(ctx context.Context) (sources []OperatorState, _ error) {
	for _, n := range r.p.staleNodes() {
		if n.Kind != dsl.Source {
			continue
		}
		s := r.p.staleState(n)
		if r.p.dismisses(n) {
			s.Remedy = "--accept-gap ends this warning, and the table stays as it is"
		} else if n.Source.ReplaysAhead {
			if err := r.planNewSnapshot(ctx, &s, n); err != nil {
				return nil, err
			}
		} else if hasManyTables(n) && r.p.remedyRequested(n) {
			s.Fate = StateRefreshed
			s.Refused, s.Remedy = false, ""
			s.Reason += "; all its tables are read again"
		} else if r.p.remedyRequested(n) {
			s.Fate = StateLost
			s.Refused, s.Remedy = false, ""
			s.Reason += "; it continues without the changes that it has missed"
		}
		sources = append(sources, s)
	}
	return sources, nil
}

// planNewSnapshot plans to read the table of a stale source again, and to rebuild the operators that hold its rows.
func (r *rebuildPlanner) planNewSnapshot(ctx context.Context, s *OperatorState, n *dsl.Node) error {
	requested := r.p.remedyRequested(n)
	u, err := r.unitOf(ctx, n)
	switch {
	case err != nil && requested:
		return err
	case err != nil: // the verdict is more useful than the source's error
	case u.blocked != "":
		s.Remedy = fmt.Sprintf("it cannot be rebuilt, because %s; to start over, run `millrace cleanup`, and then the pipeline under another name", u.blocked)
	case len(u.lost) > 0 && !(requested && r.p.policy.AcceptGap):
		s.Remedy = strings.TrimSuffix(s.Remedy, " --accept-gap") + " --accept-gap, since a rebuild lacks rows: " + describeGaps(u.lost)
	case requested:
		r.acceptRebuild(s, u)
	}
	return nil
}
