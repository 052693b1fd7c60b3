package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/engine/internal/tablerows"
	"github.com/millrace/millrace/internal/text/shell"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// This file has the entry points that a worker calls before it runs a pipeline: Plan, Check and Review.
//
// The engine cannot tell a removed operator from an operator that was renamed without `was`, which would lose its open
// windows. So a run that would lose state does not start until the user has decided with a flag.

// ErrNewlyBroken is returned by Check if the run is refused and a source or sink is broken, but no commit records that
// verdict yet. The worker should take over anyway: Review commits the verdict, and then refuses the run.
var ErrNewlyBroken = errors.New("a source or sink is broken")

// Work is what a take-over must do before a changed pipeline can run.
type Work struct {
	rebuilding []*dsl.Node                      // operators whose state must be rebuilt
	reloading  []*dsl.Node                      // operators that must load their tables
	refreshes  []*refresh                       // sinks that must get their whole table
	renewing   map[*dsl.Node]connectors.Verdict // stale sources that get new positions
	backfill   *backfillPlan                    // for rebuilding and reloading; nil if both are empty
	replays    *replays                         // what the sources could replay when the work was planned
	acceptGap  bool                             // see StatePolicy

	conversions []*conversion                // for the aggregates whose columns were edited
	refills     map[*dsl.Node]*backfillGraph // for the joins that store other columns now
	converted   []*convertedState            // the results of the finished conversions and refills

	bags []*statestore.Bag // temporary storage for copied tables and state rows; see Close
}

// Empty reports whether there is nothing to do.
func (w *Work) Empty() bool {
	return len(w.rebuilding)+len(w.reloading)+len(w.refreshes)+len(w.renewing)+len(w.conversions)+len(w.refills) == 0
}

// newCopy returns an empty copy of a table, which lasts until Close.
func (w *Work) newCopy(s *shard.Shard, schema *columnar.Schema) *tablerows.Copy {
	bag := s.State.NewBag()
	w.bags = append(w.bags, bag)
	return tablerows.NewCopy(schema, bag)
}

// Close discards the work's temporary state. It accepts a nil receiver, and may be called twice.
func (w *Work) Close() {
	if w == nil {
		return
	}
	for _, bag := range w.bags {
		_ = bag.Close() // the next take-over removes what is left
	}
	w.bags = nil
}

// Plan reports what a run would do with the state. The shard need not be open.
func Plan(ctx context.Context, s *shard.Shard, policy *StatePolicy) ([]OperatorState, error) {
	// A staged sink can refuse its target, such as a file with other columns. Opening the sink is safe: as on a standby
	// worker, it changes nothing before its first Recover.
	staged := *s.Plan.Graph
	staged.Nodes = slices.DeleteFunc(slices.Clone(staged.Nodes), func(n *dsl.Node) bool { return n.Kind != dsl.Sink || n.Sink.Staged == nil })
	sinks, err := dataflow.OpenSinks(&staged, s.Connector)
	if err := errors.Join(err, sinks.Close()); err != nil {
		return nil, err
	}
	p, err := previewPlanner(ctx, s, policy)
	if err != nil || p.Recorded.Epoch.Epoch == 0 {
		return nil, err
	}
	if of := p.Recorded.Layout; !s.Drainable(ctx, of) && of.Broken == "" && !p.LostRows {
		if _, err := p.planAbandoned(ctx, s); err != nil {
			return nil, err
		}
	}
	p.Resume.Report(p.logger)
	for _, text := range slices.Concat(p.Recorded.Migration.Warnings, p.unverified) {
		p.logger.Warn(text)
	}
	if err := p.checkMigration(); err != nil {
		return nil, err
	}
	if p.setBack != nil {
		p.logger.Warn(p.setBack.warning)
	}
	p.advises = true
	all, err := p.planAll(ctx)
	if slices.ContainsFunc(all, func(s OperatorState) bool { return s.Refused }) && p.previewIsOutdated(ctx) {
		return Plan(ctx, s, policy)
	}
	if err == nil {
		err = p.checkLateCalls(all)
	}
	if err == nil {
		p.reportUnusedPolicy(all)
	}
	return slices.DeleteFunc(all, func(s OperatorState) bool { return s.isUnlisted() }), err
}

// Refused returns the state that would keep a run from starting. The shard need not be open.
func Refused(ctx context.Context, s *shard.Shard, policy *StatePolicy) ([]OperatorState, error) {
	p, err := previewPlanner(ctx, s, policy)
	if err != nil || p.Recorded.Epoch.Epoch == 0 || p.unchanged() {
		return nil, err
	}
	all, err := p.planAll(ctx)
	refused := slices.DeleteFunc(all, func(s OperatorState) bool { return !s.Refused })
	if len(refused) > 0 && p.previewIsOutdated(ctx) {
		return Refused(ctx, s, policy)
	}
	return refused, err
}

// Check fails as Review would, but disturbs no worker that is running the pipeline.
func Check(ctx context.Context, s *shard.Shard, policy *StatePolicy) error {
	p, err := previewPlanner(ctx, s, policy)
	if err != nil {
		return err
	}
	covered := s.State.CheckpointsCover
	if s.Distributed() {
		if len(p.Resume.Rewound) > 0 {
			return shard.RewoundError(p.plan.Graph.Name, p.RecoveryScan)
		}
		if p.Changelog.Truncated() && len(p.Recorded.Migration.Changelog) > 0 {
			covered = neverCovered // the shards would refuse the run only after the migration
		} else {
			p.Changelog = committed.ChangelogLoss{} // the worker of each shard may have a checkpoint with that shard's lost records
		}
	}
	if err := s.State.Close(); err != nil { // an earlier attempt may have used other stable names
		return err
	}
	found, err := p.review(ctx, covered)
	refused := errors.As(err, new(*StateLossError))
	if refused && p.previewIsOutdated(ctx) {
		return Check(ctx, s, policy)
	}
	if refused && slices.ContainsFunc(p.plan.Graph.Nodes, p.isNewlyBroken) {
		return ErrNewlyBroken
	}
	if err != nil {
		for _, text := range p.Recorded.Migration.Warnings { // they can name an edit that keeps the state
			p.logger.Warn(text)
		}
		return err
	}
	return s.Rights.CheckSweeps(ctx, sweptSinks(found))
}

// neverCovered makes a review ignore the checkpoints.
func neverCovered(context.Context, *committed.RecoveryScan) (bool, error) { return false, nil }

// sweptSinks returns the sinks whose refresh lists the keys of their target.
func sweptSinks(found []OperatorState) (sinks []*dsl.Node) {
	for _, s := range found {
		if s.refresh != nil && s.refresh.stale == sweepStale {
			sinks = append(sinks, s.refresh.sink)
		}
	}
	return sinks
}

// previewPlanner returns a planner that is safe while another process runs the pipeline.
func previewPlanner(ctx context.Context, s *shard.Shard, policy *StatePolicy) (*planner, error) {
	p, err := newPlanner(ctx, envOf(s, s.Log.Preview()), policy)
	if err == nil {
		s.Last.Names.Dropped = nil // an earlier take-over may have listed dropped state without committing the list
		_, err = s.Last.Load(p.Recorded)
	}
	if err == nil {
		err = p.setTimeBack()
	}
	if err == nil {
		err = p.verifyPreview(ctx)
	}
	return p, err
}

// previewIsOutdated reports whether a worker has applied an edit since this preview read the last epoch. The preview
// may then have compared the new version's changelog with the old version's epoch, and must be repeated.
func (p *planner) previewIsOutdated(ctx context.Context) bool {
	found, err := p.topics.RecoveryScan(ctx, ResumePolicyOf(p.policy))
	if err != nil {
		return false
	}
	was, now := &p.Recorded.Epoch, &found.Recorded.Epoch
	return now.Epoch != was.Epoch && now.Epoch > 0 && !now.Fingerprints.Equal(was.Fingerprints)
}

// ResumePolicyOf returns the part of a policy that concerns the input.
func ResumePolicyOf(policy *StatePolicy) committed.ResumePolicy {
	return committed.ResumePolicy{AcceptGap: policy.AcceptGap, Moved: policy.MovedOffsets}
}

func envOf(s *shard.Shard, log *committed.Log) plannerEnv {
	return plannerEnv{plan: s.Plan, last: s.Last, client: s.Client, topics: log, logger: s.Logger, atLeastOnce: s.AtLeastOnce, sources: s.Sources, connector: s.Connector}
}

func newPlanner(ctx context.Context, env plannerEnv, policy *StatePolicy) (*planner, error) {
	found, err := env.topics.RecoveryScan(ctx, ResumePolicyOf(policy))
	if err != nil {
		return nil, err
	}
	return plannerOf(env, found, policy), nil
}

// review returns what the run does with each operator's state, or a *StateLossError. It returns nil, without reading
// the changelog, if the pipeline has never run or is unchanged. covered reports whether checkpoints hold the records
// that the changelog has lost.
func (p *planner) review(ctx context.Context, covered func(context.Context, *committed.RecoveryScan) (bool, error)) (found []OperatorState, err error) {
	if err := p.checkMigration(); err != nil {
		return nil, err
	}
	if p.Recorded.Epoch.Epoch == 0 || p.unchanged() {
		return nil, nil
	}
	if len(p.Changelog.Lost) > 0 {
		if p.Changelog.Covered, err = covered(ctx, p.RecoveryScan); err != nil {
			return nil, err
		}
	}
	found, err = p.planAll(ctx)
	if p.Changelog.Covered && slices.ContainsFunc(found, func(s OperatorState) bool { return len(s.rebuilds)+len(s.reloads) > 0 || s.refill != nil }) {
		// The epoch that rewrites the changelog would record the old state as the new version's state.
		p.Changelog.Covered = false
		found, err = p.planAll(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("look for state that would be lost: %w", err)
	}
	if err := p.checkLateCalls(found); err != nil {
		return nil, err
	}
	loss := &StateLossError{Pipeline: p.plan.Graph.Name}
	for _, s := range found {
		if s.Refused {
			loss.Lost = append(loss.Lost, s)
		}
		if s.Fate == StateBroken {
			loss.cause = &connectors.BrokenError{Node: s.Operator, Verdict: p.verdicts[s.connector]}
		}
	}
	if len(loss.Lost) == 0 {
		return found, nil
	}
	if len(p.Resume.Rewound) > 0 {
		loss.cause = p.Resume.Moved
	}
	return nil, loss
}

// unchanged reports whether the last epoch shows that every operator can use its state as it is.
func (p *planner) unchanged() bool {
	last := &p.Recorded.Epoch
	return last.Lacking == nil && p.setBack == nil && len(p.policy.Rebuild) == 0 && len(p.Changelog.Lost) == 0 && len(p.Resume.Rewound) == 0 && !p.unfinishedEdited() &&
		len(p.planDisplacedSinks()) == 0 && len(p.findMissed()) == 0 &&
		len(p.planOutboxes()) == 0 && len(p.planReplacedSources()) == 0 && len(p.last.Names.RemovedIntakes(last)) == 0 && !slices.ContainsFunc(p.plan.Graph.Nodes, p.needsAction) &&
		sameKeys(last.Names.Owners(dsl.Operator), p.last.Names.Owners(dsl.Operator)) &&
		maps.Equal(last.Layouts, p.last.Fingerprints.LayoutHashes()) && p.last.Fingerprints.Next.Equal(last.Fingerprints) &&
		!slices.ContainsFunc(p.plan.TableSinks(), p.lacksRows) && !slices.ContainsFunc(p.plan.Graph.Nodes, p.clockWasAhead) && !p.past.hasUnfitPart()
}

func sameKeys(a, b map[string]string) bool {
	return maps.EqualFunc(a, b, func(string, string) bool { return true })
}

// Review loads the last committed epoch into a shard that has just been fenced, and returns the
// recovery scan to resume from and the work to do. Every take-over reviews, since another version of the
// pipeline may have run while this worker stood by.
func Review(ctx context.Context, s *shard.Shard, policy *StatePolicy) (*committed.RecoveryScan, *Work, error) {
	p, err := newPlanner(ctx, envOf(s, s.Log), policy)
	if err != nil {
		return nil, nil, err
	}
	s.Last.Names.Dropped = nil
	if err := s.LoadEpoch(p.Recorded); err != nil {
		return nil, nil, err
	}
	if s.Index == 0 { // shard 0 has the outboxes, and the sources outside the log
		s.Discard(p.discardedOutboxes())
		if err := p.commitBroken(ctx, s); err != nil {
			return nil, nil, err
		}
		s.DismissDoubts(p.dismissed)
		s.Suspend(p.postponeVerdicts(s.Distributed()))
	}
	if s.Distributed() {
		p.last.LoseUnread(p.RecoveryScan)
		return p.RecoveryScan, &Work{}, p.reviewShard(ctx, s)
	}
	if err := p.setTimeBack(); err != nil {
		return nil, nil, err
	}
	found, err := p.review(ctx, s.State.CheckpointsCover)
	if err == nil {
		err = s.Rights.CheckSweeps(ctx, sweptSinks(found))
	}
	if err != nil {
		return nil, nil, err
	}
	if !s.Suspended() {
		p.reportUnusedPolicy(found)
	}
	if err := p.retireIntakes(ctx, s, found); err != nil {
		return nil, nil, err
	}
	w := p.schedule(found)
	if err := s.LoadEpoch(p.Recorded); err != nil { // load again, now without the dropped state
		return nil, nil, err
	}
	if b := p.setBack; b != nil {
		p.logger.Warn(b.warning)
		p.last.Provenance.ReopenSpared(p.plan.KeyedFrom(b.sources...), b.to)
	}
	if err := w.planBackfills(ctx, p); err != nil {
		return nil, nil, err
	}
	p.markStale(found)
	p.last.Sinks.RecordFed(p.Recorded, true)
	p.recordCalls()
	recordLosses(p, found)
	p.last.LoseUnread(p.RecoveryScan)
	p.recordVerdicts(found)
	for _, r := range w.refreshes {
		r.begin(p.past, w.backfill)
	}
	w.reopen(s)
	if w.Empty() {
		w.replays = nil // frees the records of the splits topic
	}
	return p.RecoveryScan, w, nil
}

// reviewShard checks a take-over within a layout of several shards. Changes that concern the whole pipeline wait until
// the shards have reached a cut.
func (p *planner) reviewShard(ctx context.Context, s *shard.Shard) (err error) {
	if lost := slices.DeleteFunc(p.planOutboxes(), func(s OperatorState) bool { return !s.Refused }); len(lost) > 0 {
		return &StateLossError{Pipeline: p.plan.Graph.Name, Lost: lost}
	}
	if !s.Drains(p.Recorded.Layout) {
		return abandonLayout(ctx, s, p.asked)
	}
	if err := s.CheckLayout(p.RecoveryScan); err != nil || len(p.Changelog.Lost) == 0 {
		return err
	}
	if p.Changelog.Covered, err = s.State.CheckpointsCover(ctx, p.RecoveryScan); err != nil || p.Changelog.Covered {
		return err
	}
	// Without its state the shard cannot even drain. The policy must say what becomes of the state at a cut.
	broken := &committed.BrokenLayout{Layout: p.Recorded.Layout, Cause: p.Changelog.Error()}
	whole, err := newPlanner(ctx, envOf(s, s.Log.Preview()), p.policy)
	if err == nil {
		_, err = whole.review(ctx, neverCovered)
	}
	return cmp.Or[error](err, broken)
}

// schedule lists the state that may be dropped in the next epoch, logs the plan's warnings, and returns the remaining
// work.
func (p *planner) schedule(found []OperatorState) *Work {
	w := &Work{replays: p.replays, acceptGap: p.policy.AcceptGap, renewing: map[*dsl.Node]connectors.Verdict{}}
	for _, s := range found {
		if s.dropped {
			p.last.Names.Dropped = append(p.last.Names.Dropped, s.stableName)
		}
		w.rebuilding, w.reloading = union(w.rebuilding, s.rebuilds), union(w.reloading, s.reloads)
		if s.Source && s.connector != nil && s.Fate != StateDoubtful {
			w.renewing[s.connector] = p.verdicts[s.connector]
		}
		if s.converted {
			w.conversions = append(w.conversions, s.conversion)
		}
		if s.refresh != nil {
			w.refreshes = append(w.refreshes, s.refresh)
		}
		if s.warn && s.Sink {
			p.logger.Warn(fmt.Sprintf("sink %s: %s", s.Operator, s.Why()), "sink", s.Operator)
		} else if s.warn && s.Source {
			p.logger.Warn(fmt.Sprintf("source %s: %s", s.Operator, s.Why()), "source", s.Operator)
		} else if s.warn {
			p.logger.Warn(fmt.Sprintf("the state of operator %s is %s: %s", s.Operator, s.Fate, s.Why()), "operator", s.Operator, "entries", s.Entries)
		}
	}
	w.scheduleRefills(found)
	return w
}

// markStale makes the next epoch record which operators are stale, and why. A rebuild then clears the verdicts on the
// operators that it rebuilds.
func (p *planner) markStale(found []OperatorState) {
	for _, s := range found {
		for _, n := range s.stale {
			p.last.MarkStale(n, committed.Verdict{Reason: s.verdict})
		}
	}
}

// reportUnusedPolicy warns about each name in the policy that is not in the pipeline, and about each
// rebuild that is asked for but not needed.
func (p *planner) reportUnusedPolicy(found []OperatorState) {
	for _, name := range p.asked.Rebuild {
		if p.namesCopy(name) {
			continue
		}
		named := func(n *dsl.Node) bool { return n != nil && (policyNames([]string{name}, n.Name) || n.PartOf == name) }
		used := slices.ContainsFunc(found, func(s OperatorState) bool {
			if s.refresh != nil {
				return named(s.refresh.sink) || named(s.refresh.table())
			}
			return s.dropped && p.past.queryOf(s.Operator) == name || named(s.connector) || s.change != unchanged && named(s.node) || slices.ContainsFunc(s.rebuilds, named)
		})
		used = used || slices.ContainsFunc(p.Recorded.Migration.Refusals, func(r committed.Refusal) bool { return policyNames([]string{name}, r.Operator) })
		if !slices.ContainsFunc(p.plan.Graph.Nodes, named) {
			p.logger.Warn(fmt.Sprintf("--rebuild-state %s does nothing: the pipeline has no operator or sink of that name", name))
		} else if !used {
			p.logger.Warn(fmt.Sprintf("--rebuild-state %s does nothing: it is not needed for any edit or known loss; to compute all results again, run %s",
				name, shell.Rewind(p.plan.Graph.Name, "earliest")))
		}
	}
}
