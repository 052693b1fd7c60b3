package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
)

// The engine cannot tell a removed operator from one renamed without `was`, which would lose its
// open windows. So a run that would lose state does not start until the user has decided.

// preview returns a planner that changes nothing, and is safe while another process runs the pipeline.
func (p *Pipeline) preview(ctx context.Context) (*statePlanner, error) {
	if p.sinks == nil { // the pipeline is not open
		if err := p.checkStagedSinks(); err != nil {
			return nil, err
		}
	}
	j := *p.job
	j.readOnly = true
	s, err := j.survey(ctx)
	if err != nil {
		return nil, err
	}
	_, err = p.last.load(s.log)
	return &statePlanner{&j, p.last, s, p.sources}, err
}

// checkStagedSinks fails as Open would if a staged sink refuses its target, such as a file with
// other columns. As on a standby, the sink changes nothing before its first Recover.
func (j *job) checkStagedSinks() error {
	staged := *j.plan.Graph
	staged.Nodes = slices.DeleteFunc(slices.Clone(staged.Nodes), func(n *dsl.Node) bool { return n.Kind != dsl.Sink || n.Sink.Staged == nil })
	sinks, err := openSinks(&staged, j.env)
	return errors.Join(err, closeSinks(sinks))
}

// previewState fails as reviewState would after a take-over.
func (p *Pipeline) previewState(ctx context.Context) error {
	planner, err := p.preview(ctx)
	if err != nil {
		return err
	}
	if err := p.backend.closeStates(); err != nil { // an earlier attempt may have used other names
		return err
	}
	_, err = p.review(ctx, planner)
	return err
}

// review returns what the run does with the state, or a *StateLossError. It returns nothing if
// nothing calls for reading the whole changelog.
func (p *Pipeline) review(ctx context.Context, planner *statePlanner) (found []OperatorState, err error) {
	if planner.log.epoch.Epoch == 0 || planner.unchanged() {
		return nil, nil
	}
	if len(planner.changelog.lost) > 0 {
		if planner.changelog.covered, err = p.checkpointsCover(ctx, planner.survey); err != nil {
			return nil, err
		}
	}
	found, err = planner.planAll(ctx)
	if planner.changelog.covered && slices.ContainsFunc(found, func(s OperatorState) bool { return len(s.rebuilds)+len(s.reloads) > 0 }) {
		// The epoch that rewrites the changelog would record old state as that of the new version.
		planner.changelog.covered = false
		found, err = planner.planAll(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("look for state that would be lost: %w", err)
	}
	loss := &StateLossError{Pipeline: p.plan.Graph.Name}
	for _, s := range found {
		if s.Refused {
			loss.Lost = append(loss.Lost, s)
		}
	}
	if len(loss.Lost) == 0 {
		return found, nil
	}
	if len(planner.resume.rewound) > 0 {
		loss.cause = planner.resume.moved
	}
	return nil, loss
}

// unchanged reports whether the last epoch shows that every operator can use its state as it is.
func (p *statePlanner) unchanged() bool {
	last := &p.log.epoch
	return last.Names != nil && len(p.options.State.Rebuild) == 0 && len(p.changelog.lost) == 0 && len(p.resume.rewound) == 0 &&
		sameKeys(last.Names.owners(dsl.Operator), p.last.names.owners(dsl.Operator)) &&
		maps.Equal(last.Layouts, p.last.layoutHashes()) && p.last.fingerprints.equal(last.Fingerprints)
}

func sameKeys(a, b map[string]string) bool {
	return maps.EqualFunc(a, b, func(string, string) bool { return true })
}

// reviewState schedules the drops and rebuilds that a take-over needs. Every take-over reviews,
// since another version of the pipeline may have run while this worker stood by.
func (p *Pipeline) reviewState(ctx context.Context, s *survey) error {
	planner := &statePlanner{p.job, p.last, s, p.sources}
	planner.reportSources()
	found, err := p.review(ctx, planner)
	if err != nil {
		return err
	}
	planner.reportUnusedPolicy(found)
	planner.reportAssumptions()
	for _, s := range found {
		if s.dropped {
			p.last.dropped = append(p.last.dropped, s.as)
		}
		for _, n := range s.rebuilds {
			if !slices.Contains(p.rebuilding, n) {
				p.rebuilding = append(p.rebuilding, n)
			}
		}
		if s.reloads != nil {
			p.reloading = s.reloads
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
	if err := p.loadEpoch(s.log); err != nil {
		return err
	}
	p.last.beginRefreshes(p.refreshes)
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
