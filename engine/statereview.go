package engine

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/statestore"
)

// The engine cannot tell a removed operator from one renamed without `was`, which would lose its
// open windows. So a run that would lose state does not start until the user has decided.

// StatePolicy names the operators whose state a run may replace. If the state of any other
// operator is unusable, Run returns a *StateLossError.
type StatePolicy struct {
	Drop    []string // continue without it
	Rebuild []string // replay the input
}

// rebuilds reports whether the policy asks to rebuild the node of this name.
func (s *StatePolicy) rebuilds(name string) bool { return names(s.Rebuild, name) }

// names reports whether a policy's list includes a node. A table source stands for its operator.
func names(list []string, node string) bool {
	return slices.ContainsFunc(list, func(name string) bool { return name == AllOperators || name == node || name+".table" == node })
}

// AllOperators in a StatePolicy stands for every operator.
const AllOperators = "all"

// StateLossError ends a run that would lose state, before it has read a row.
type StateLossError struct {
	Pipeline string
	Lost     []OperatorState
}

func (e *StateLossError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "pipeline %s would lose state, so it has not started:", e.Pipeline)
	for _, s := range e.Lost {
		if s.Sink {
			fmt.Fprintf(&b, "\nsink %s: %s", s.Operator, s.Why())
			continue
		}
		fmt.Fprintf(&b, "\noperator %s (%s): %s", s.Operator, s.Size(), s.Why())
	}
	return b.String()
}

// reviewState looks for state that this run would lose. That reads the whole changelog, so it
// runs only if operators were added or removed, a fingerprint changed, an operator found its state
// unreadable, or a rebuild was requested.
func (p *Pipeline) reviewState(ctx context.Context, log *splitsLog) error {
	p.refreshes = nil
	planner := &statePlanner{p.job, p.last, log, p.sources}
	if log.epoch.Epoch == 0 {
		planner.reportUnusedPolicy(nil)
		return nil
	}
	last := log.epoch.Names
	if p.unreadable == nil {
		planner.reportSources()
		same := sameKeys(last.owners(dsl.Operator), p.last.names.owners(dsl.Operator)) && p.last.fingerprints.equal(log.epoch.Fingerprints)
		if last != nil && len(p.options.State.Rebuild) == 0 && same {
			p.reviewed = true
			return nil
		}
	}
	found, err := planner.planAll(ctx)
	if err != nil {
		return fmt.Errorf("look for state that would be lost: %w", err)
	}
	planner.reportUnusedPolicy(found)
	loss := &StateLossError{Pipeline: p.plan.graph.Name}
	for _, s := range found {
		if s.Refused {
			loss.Lost = append(loss.Lost, s)
		}
	}
	if len(loss.Lost) > 0 {
		return loss
	}
	p.reviewed = true
	for _, s := range found {
		if s.dropped {
			p.last.dropped = append(p.last.dropped, s.as)
		}
		for _, n := range s.rebuilds {
			if !slices.Contains(p.rebuilding, n) {
				p.rebuilding = append(p.rebuilding, n)
			}
		}
		if s.refresh != nil {
			p.refreshes = append(p.refreshes, s.refresh)
		}
		if s.warn && s.Sink {
			p.logger.Warn(fmt.Sprintf("sink %s: %s", s.Operator, s.Why()), "sink", s.Operator)
		} else if s.warn {
			p.logger.Warn(fmt.Sprintf("the state of operator %s is %s: %s", s.Operator, s.Fate, s.Why()), "operator", s.Operator, "entries", s.Entries)
		}
	}
	if err := p.loadEpoch(log); err != nil {
		return err
	}
	p.last.beginRefreshes(p.refreshes)
	return nil
}

func sameKeys(a, b map[string]string) bool {
	return maps.EqualFunc(a, b, func(string, string) bool { return true })
}

// afterLayoutError schedules a state review after an operator could not read its state.
func (c *coordinator) afterLayoutError(changed *statestore.LayoutError) error {
	if c.p.unreadable != nil {
		return changed
	}
	c.p.unreadable, c.p.reviewed, c.owned = changed, false, false
	return nil
}

// reportSources warns about committed positions that no source resumes.
func (p *statePlanner) reportSources() {
	gone := removedSources(p.log, p.last.names)
	for _, name := range slices.Sorted(maps.Keys(gone)) {
		p.logger.Warn(fmt.Sprintf("no source resumes the positions of %s: if it has another name now, stop, give that source `was: %s`, and start again; otherwise its input is read from the start under the new name", name, name),
			"source", name, "splits", gone[name])
	}
}

// removedSources returns the split count of each source of the last epoch that has no successor.
func removedSources(log *splitsLog, now stableNames) map[string]int {
	gone := map[string]int{}
	owners, had := now.owners(dsl.Source), log.epoch.Names.owners(dsl.Source)
	for k, s := range log.splits {
		// A record without a position belongs to a partition, which is tracked by topic name.
		if s.position != nil && owners[k.source] == "" && (log.epoch.Names == nil || had[k.source] != "") {
			gone[k.source]++
		}
	}
	return gone
}
