package upgrade

import (
	"cmp"
	"context"
	"slices"

	"github.com/millrace/millrace/engine/internal/shard"
)

// OperatorsWithMixedState returns the operators whose state would mix the rows of two versions after a run. The shard need not be open.
func OperatorsWithMixedState(ctx context.Context, s *shard.Shard, policy *StatePolicy) (names []string, err error) {
	p, err := previewPlanner(ctx, s, policy)
	if err != nil || p.Recorded.Epoch.Epoch == 0 {
		return nil, err
	}
	for _, f := range p.plan.Stages {
		if cmp.Or(p.past.staleReason(f.Head), requestedStaleReason(p, f.Head)) != "" {
			names = append(names, f.Head.Name)
		}
	}
	if len(names) == 0 || len(policy.Rebuild) == 0 {
		return names, nil
	}
	all, err := p.planAll(ctx)
	return slices.DeleteFunc(names, func(name string) bool {
		return slices.ContainsFunc(all, func(s OperatorState) bool { return s.Operator == name && !s.Sink && s.Fate == StateRebuilt })
	}), err
}
