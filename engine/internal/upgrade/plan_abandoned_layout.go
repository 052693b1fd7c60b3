package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/shard"
)

// Shards normally drain the rows that are in transit between them before their layout ends. An edited pipeline may be
// unable to do that. This file decides whether the layout can be abandoned instead.

const lacksRowsInTransit = "it lacks rows that were between the shards when their workers ended"

// abandonLayout handles a layout that this version of the pipeline cannot drain. If all results stay exact, it returns
// the *committed.BrokenLayout that ends the layout. Otherwise it refuses the run before any state has changed.
func abandonLayout(ctx context.Context, s *shard.Shard, policy *StatePolicy) error {
	of := s.Last.Layout
	if s.Index != 0 {
		return committed.ErrNoShare
	}
	if err := s.FenceOthers(ctx); err != nil {
		return err
	}
	if err := checkAbandonment(ctx, s, policy); err != nil {
		return err
	}
	return &committed.BrokenLayout{Layout: of, Cause: committed.Abandoned}
}

// checkAbandonment fails unless all results stay exact if the layout is ended without draining.
func checkAbandonment(ctx context.Context, s *shard.Shard, policy *StatePolicy) error {
	p, err := newPlanner(ctx, envOf(s, s.Log.Preview()), policy)
	if err != nil {
		return err
	}
	refused, err := p.planAbandoned(ctx, s)
	if err != nil {
		return err
	}
	if len(refused) > 0 {
		return errors.Join(&StateLossError{Pipeline: s.Plan.Graph.Name, Lost: refused},
			fmt.Errorf("to let the previous version take the rows between the shards instead, %s", shard.Detour(s.Plan.Graph.Name)))
	}
	return nil
}

// planAbandoned changes a preview planner so that it plans as if the layout had been ended without draining. It fails
// if no flag can keep all results exact, and returns the state for which the user must still give a flag.
func (p *planner) planAbandoned(ctx context.Context, s *shard.Shard) (refused []OperatorState, err error) {
	recovery, err := p.topics.LossyRecovery(ctx, &committed.BrokenLayout{Layout: p.Recorded.Layout, Cause: committed.Abandoned})
	if err != nil {
		return nil, err
	}
	if len(recovery.Lost) > 0 {
		return nil, s.UndrainableError()
	}
	cut := recovery.Record()
	p.Recorded.Epoch.Lacking = cut.Lacking
	p.Recorded.Epoch.Emitted = cut.Emitted
	if _, err := p.last.Load(p.Recorded); err != nil {
		return nil, err
	}
	all, err := p.planAll(ctx)
	if err != nil {
		return nil, err
	}
	repeats := func(n *dsl.Node) bool { return recovery.Repeats(n, p.last.Names.Of(n)) }
	for _, state := range all {
		loses := slices.Contains(cut.Lacking, state.stableName) && state.node != nil && (state.Fate != StateRebuilt || state.incomplete)
		consents := state.dropped && slices.Contains(p.policy.Drop, state.Operator) // --drop-state all does not cover state that fits
		if loses && !consents || slices.ContainsFunc(state.rebuilds, repeats) {
			return nil, s.UndrainableError()
		}
		if state.Refused {
			refused = append(refused, state)
		}
	}
	return refused, nil
}
