package upgrade

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// Dropping an operator's state discards what it has taken from streams. It must not discard its
// tables: they send each row only once, and retract it later. So the operator is reloaded, by a
// replay in which its streams are empty. The tables computed from it follow.

// planReloads finds the operators to reload, and lists them with every state that is lost.
func (p *planner) planReloads(ctx context.Context, all []OperatorState) error {
	var reloaded []*dsl.Node
	for _, f := range p.plan.Stages {
		n := f.Head
		follows := slices.ContainsFunc(n.Inputs, func(edges []dsl.Edge) bool {
			return plan.IsTable(edges[0]) && slices.Contains(reloaded, plan.PathTo(edges[0]).Origin)
		})
		s := &OperatorState{}
		if i := slices.IndexFunc(all, func(s OperatorState) bool { return s.as == p.last.StableName(n) }); i >= 0 {
			s = &all[i]
		}
		if follows && s.Fate != StateLost && s.Fate != StateRebuilt {
			if err := p.followReload(ctx, s, n); err != nil {
				return err
			}
		}
		if s.Fate == StateLost && (n.Table != nil || len(n.TableInputs()) > 0) || follows && plan.ReadsOnlyTables(n) {
			reloaded = append(reloaded, n)
		}
	}
	if !slices.ContainsFunc(reloaded, func(n *dsl.Node) bool { return len(n.TableInputs()) > 0 }) {
		return nil
	}
	_, err := p.rereads(ctx, nil, reloaded)
	cannot, impossible := errors.AsType[notRebuildable](err)
	if err != nil && !impossible {
		return err
	}
	for i := range all {
		switch s := &all[i]; {
		case s.Fate != StateLost:
		case impossible:
			s.Reason += "; tables cannot be loaded again, because " + string(cannot) + ", so their present rows will be missing"
		default:
			s.reloads = reloaded
		}
	}
	return nil
}

// followReload handles the state of an operator that holds rows of a reloaded table. If it holds rows
// of a stream too, the user must decide.
func (p *planner) followReload(ctx context.Context, s *OperatorState, n *dsl.Node) error {
	s.Reason, s.Remedy, s.mixed = "it holds rows of a table whose state is dropped", "", nil
	if plan.ReadsOnlyTables(n) || s.as == "" {
		s.Fate = StateRebuilt
		return nil
	}
	s.unreadable = n
	return p.planRebuild(ctx, s)
}
