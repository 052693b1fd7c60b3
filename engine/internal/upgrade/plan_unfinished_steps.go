package upgrade

import (
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
)

// An operator emits results that are too many for one commit in steps, one for each epoch. While it has steps left, it
// has emitted only a part of a window. No backfill can end there, and an operator with other settings would not emit
// the rest. So the version of the pipeline that began the steps must finish them.

// refuseUnfinished refuses a run that changes any state while an operator has steps left, unless it
// discards the state of that operator.
func (p *planner) refuseUnfinished(all []OperatorState) []OperatorState {
	changes := slices.ContainsFunc(all, func(s OperatorState) bool {
		return s.dropped || s.Refused || s.refresh != nil || s.converted || s.refill != nil || len(s.rebuilds)+len(s.reloads) > 0
	})
	if p.afterSteps || !changes && p.setBack == nil && !p.unfinishedEdited() {
		return all
	}
	last := &p.Recorded.Epoch
	for _, as := range slices.Sorted(maps.Keys(last.Unfinished)) {
		i := slices.IndexFunc(all, func(s OperatorState) bool { return s.stableName == as && !s.Sink })
		if i < 0 {
			i, all = len(all), append(all, OperatorState{Operator: last.Names.Owners(dsl.Operator)[as], stableName: as})
		}
		s := &all[i]
		if s.dropped {
			continue
		}
		s.Fate, s.absent = StateLost, false
		s.Refused = true
		s.Reads = nil
		s.Reason = "the last run ended when it had emitted only a part of the results that were due"
		s.Remedy = "first run the previous version of the file, with the release that ran it and at the offsets where it stopped, until it has emitted the rest"
		if p.setBack != nil {
			s.Remedy = "first run without --drop-state, until it has emitted the rest"
		}
		if p.changelogLost() {
			s.Reason += ", and " + p.Changelog.Error()
			s.Remedy = fmt.Sprintf("%s; to discard its state, which cannot be rebuilt, run with --drop-state %s", p.keepStateRemedy(), s.Operator)
		}
	}
	return all
}

// unfinishedEdited reports whether an operator that has steps left has other settings now.
func (p *planner) unfinishedEdited() bool {
	return slices.ContainsFunc(p.plan.Stages, func(f *plan.Fragment) bool {
		u, ok := p.Recorded.Epoch.Unfinished[p.last.Names.Of(f.Head)]
		return ok && u.Settings != committed.Settings(f.Head)
	})
}
