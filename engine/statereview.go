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

// upgradeWork is what a take-over must do before a changed pipeline can run.
type upgradeWork struct {
	rebuilding []*dsl.Node // operators whose state must be rebuilt
	reloading  []*dsl.Node // operators that must load their tables
	refreshes  []*refresh  // sinks that must get their whole table
}

// planUpgrade reports what a run would do with the state. The shard need not be open.
func planUpgrade(ctx context.Context, s *shard, policy *StatePolicy) ([]OperatorState, error) {
	// A staged sink may refuse its target, such as a file with other columns. As on a standby, it
	// changes nothing before its first Recover.
	staged := *s.plan.Graph
	staged.Nodes = slices.DeleteFunc(slices.Clone(staged.Nodes), func(n *dsl.Node) bool { return n.Kind != dsl.Sink || n.Sink.Staged == nil })
	sinks, err := openSinks(&staged, s.connector)
	if err := errors.Join(err, sinks.close()); err != nil {
		return nil, err
	}
	p, err := previewPlanner(ctx, s, policy)
	if err != nil || p.log.epoch.Epoch == 0 {
		return nil, err
	}
	p.resume.report(p.logger)
	all, err := p.planAll(ctx)
	if err == nil {
		p.reportUnusedPolicy(all)
		p.reportAssumptions()
	}
	return all, err
}

// checkUpgrade fails as reviewUpgrade would, but disturbs no worker that is running the pipeline.
func checkUpgrade(ctx context.Context, s *shard, policy *StatePolicy) error {
	p, err := previewPlanner(ctx, s, policy)
	if err != nil {
		return err
	}
	if err := s.backend.closeStates(); err != nil { // an earlier attempt may have used other names
		return err
	}
	_, err = p.review(ctx, s.backend.checkpointsCover)
	return err
}

// previewPlanner returns a planner that is safe while another process runs the pipeline.
func previewPlanner(ctx context.Context, s *shard, policy *StatePolicy) (*statePlanner, error) {
	p, err := newPlanner(ctx, s, s.log.preview(), policy)
	if err == nil {
		_, err = s.last.load(p.log)
	}
	return p, err
}

func newPlanner(ctx context.Context, s *shard, log *pipelineLog, policy *StatePolicy) (*statePlanner, error) {
	found, err := log.survey(ctx, resumePolicy{acceptGap: policy.AcceptGap, moved: policy.MovedOffsets})
	return &statePlanner{found, policy, s.plan, s.last, log, s.logger, s.atLeastOnce, s.sources, s.connector}, err
}

// review returns what the run does with the state, or a *StateLossError. It returns nothing if nothing calls
// for reading the whole changelog. covered reports whether checkpoints hold what the changelog has lost.
func (p *statePlanner) review(ctx context.Context, covered func(context.Context, *survey) (bool, error)) (found []OperatorState, err error) {
	if p.log.epoch.Epoch == 0 || p.unchanged() {
		return nil, nil
	}
	if len(p.changelog.lost) > 0 {
		if p.changelog.covered, err = covered(ctx, p.survey); err != nil {
			return nil, err
		}
	}
	found, err = p.planAll(ctx)
	if p.changelog.covered && slices.ContainsFunc(found, func(s OperatorState) bool { return len(s.rebuilds)+len(s.reloads) > 0 }) {
		// The epoch that rewrites the changelog would record old state as that of the new version.
		p.changelog.covered = false
		found, err = p.planAll(ctx)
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
	if len(p.resume.rewound) > 0 {
		loss.cause = p.resume.moved
	}
	return nil, loss
}

// unchanged reports whether the last epoch shows that every operator can use its state as it is.
func (p *statePlanner) unchanged() bool {
	last := &p.log.epoch
	return last.Names != nil && len(p.policy.Rebuild) == 0 && len(p.changelog.lost) == 0 && len(p.resume.rewound) == 0 &&
		sameKeys(last.Names.owners(dsl.Operator), p.last.names.owners(dsl.Operator)) &&
		maps.Equal(last.Layouts, p.last.layoutHashes()) && p.last.fingerprints.equal(last.Fingerprints)
}

func sameKeys(a, b map[string]string) bool {
	return maps.EqualFunc(a, b, func(string, string) bool { return true })
}

// reviewUpgrade loads the last committed epoch into a shard that has just been fenced, and returns the
// survey to resume from and the work to do. Every take-over reviews, since another version of the
// pipeline may have run while this worker stood by.
func reviewUpgrade(ctx context.Context, s *shard, policy *StatePolicy) (*survey, *upgradeWork, error) {
	p, err := newPlanner(ctx, s, s.log, policy)
	if err != nil {
		return nil, nil, err
	}
	s.last.dropped = nil
	if err := s.loadEpoch(p.log); err != nil {
		return nil, nil, err
	}
	p.reportSources()
	found, err := p.review(ctx, s.backend.checkpointsCover)
	if err != nil {
		return nil, nil, err
	}
	p.reportUnusedPolicy(found)
	p.reportAssumptions()
	w := p.schedule(found)
	if err := s.loadEpoch(p.log); err != nil { // without the state that is dropped
		return nil, nil, err
	}
	for _, r := range w.refreshes {
		s.last.beginRefresh(r.sink, r.stale == sweepStale)
	}
	return p.survey, w, nil
}

// schedule drops the state that may be dropped, warns, and returns the remaining work.
func (p *statePlanner) schedule(found []OperatorState) *upgradeWork {
	w := &upgradeWork{}
	for _, s := range found {
		if s.dropped {
			p.last.dropped = append(p.last.dropped, s.as)
		}
		for _, n := range s.rebuilds {
			if !slices.Contains(w.rebuilding, n) {
				w.rebuilding = append(w.rebuilding, n)
			}
		}
		if s.reloads != nil {
			w.reloading = s.reloads
		}
		if s.refresh != nil {
			w.refreshes = append(w.refreshes, s.refresh)
		}
		if s.warn && s.Sink {
			p.logger.Warn(fmt.Sprintf("sink %s: %s", s.Operator, s.Why()), "sink", s.Operator)
		} else if s.warn {
			p.logger.Warn(fmt.Sprintf("the state of operator %s is %s: %s", s.Operator, s.Fate, s.Why()), "operator", s.Operator, "entries", s.Entries)
		}
	}
	return w
}

// reportSources warns about committed positions that no source resumes.
func (p *statePlanner) reportSources() {
	gone := removedSources(p.log, p.last.names)
	for _, name := range slices.Sorted(maps.Keys(gone)) {
		p.logger.Warn(fmt.Sprintf("no source resumes the positions of %s: if it has another name now, stop, give that source `was: %s`, and start again; otherwise its input is read from the start under the new name", name, name),
			"source", name, "splits", gone[name])
	}
}
