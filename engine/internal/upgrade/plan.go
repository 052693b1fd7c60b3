package upgrade

import (
	"context"
	"log/slog"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
)

// planner decides what becomes of each operator's state, and of each sink. It only reads.
type planner struct {
	*committed.RecoveryScan
	plannerEnv
	policy  *StatePolicy // asked, plus the parts of the queries that it names
	asked   *StatePolicy // as the user gave it
	past    past
	replays *replays

	advises    bool // the plan also suggests rebuilds that no flag asks for
	afterSteps bool // plan as if no operator had steps left; see plan_unfinished_steps.go

	link *Link // nil unless it plans the rewind of a chain

	setBack *setBack // nil unless the time of arrival goes back

	// Set by scanChangelog:
	stored map[string]*storedState // by stable name
	lacks  map[*dsl.Node]*heldLack

	// Set by planOperators: the operators that forget final windows, and follow an edit of columns.
	reopening []*dsl.Node

	// Set by verify:
	verdicts   map[*dsl.Node]connectors.Verdict // for each stale source and sink
	dismissed  map[*dsl.Node]string             // the doubts that --accept-gap ends, as the external system shows them
	unverified []string                         // a warning for each external system that could not be asked
}

// plannerEnv is what a planner reads of a shard.
type plannerEnv struct {
	plan        *plan.Plan
	last        *committed.Epoch
	client      *client.Client
	topics      *committed.Log
	logger      *slog.Logger
	atLeastOnce bool
	sources     map[*dsl.Node]connectors.Source // empty if the pipeline is not open
	connector   func(*dsl.Node) connectors.Env  // returns the environment in which to open a source or sink
}

func plannerOf(env plannerEnv, found *committed.RecoveryScan, policy *StatePolicy) *planner {
	past := past{env.plan, env.last, found.Recorded}
	return &planner{RecoveryScan: found, plannerEnv: env, policy: policy.withParts(past), asked: policy, past: past, replays: newReplays(env, found.Recorded)}
}

// planAll decides the fate of all state in the changelog.
func (p *planner) planAll(ctx context.Context) ([]OperatorState, error) {
	if p.stored == nil {
		if err := p.scanChangelog(ctx); err != nil {
			return nil, err
		}
	}
	if len(p.Recorded.Epoch.Unfinished) == 0 || len(p.verdicts) == 0 {
		return p.planFates(ctx)
	}
	// A run finishes the steps before it looks at the verdicts; see postponeVerdicts.
	first, then := *p, *p
	first.verdicts, then.afterSteps = nil, true
	if all, err := first.planFates(ctx); err != nil || slices.ContainsFunc(all, func(s OperatorState) bool { return s.Refused }) {
		return all, err
	}
	return then.planFates(ctx)
}

func (p *planner) planFates(ctx context.Context) ([]OperatorState, error) {
	all, err := planOperators(ctx, p, findChanges(p))
	if err != nil {
		return nil, err
	}
	deferToKindChanges(p, all)
	warnOfMissedChanges(p.past, all)
	warnOfDiscards(all)
	rewordParts(p.past, all)
	all = append(all, p.planOutboxes()...)
	sinks, err := planSinks(ctx, p, all)
	if err != nil {
		return nil, err
	}
	returning, err := p.planReturningSinks(ctx)
	if err != nil {
		return nil, err
	}
	intakes, err := p.planIntakes(ctx)
	return slices.Concat(p.refuseUnfinished(append(all, p.planStaleSinks(sinks)...)), intakes, p.planReplacedSources(), p.planMovedSinks(),
		p.planDisplacedSinks(), returning, p.planCopies()), err
}

// rebuildRequested reports whether the policy asks to rebuild an operator if it needs a rebuild. A rebuild that was
// interrupted still counts as requested.
func (p *planner) rebuildRequested(n *dsl.Node) bool {
	if slices.Contains(p.policy.Drop, n.Name) {
		return false
	}
	return p.policy.rebuilds(n.Name) || (p.past.interrupted(n) || p.includedBehind(n)) && !p.policy.drops(n.Name)
}

// includedBehind reports whether --rebuild-state names an operator downstream of n whose rebuild would be wrong unless
// n is rebuilt too. An operator that reads only tables follows those tables even if they are stale, so it includes n
// only if it is stale itself, or if n's buffered rows lack a column.
func (p *planner) includedBehind(n *dsl.Node) bool {
	lacks := p.lacks[n] != nil
	if len(p.policy.Rebuild) == 0 || !lacks && !p.past.hasVerdict(n) {
		return false
	}
	return slices.ContainsFunc(p.plan.KeyedFrom(n), func(behind *dsl.Node) bool {
		return p.policy.rebuilds(behind.Name) && (lacks || !plan.ReadsOnlyTables(behind) || p.past.hasVerdict(behind))
	})
}

// changelogLost reports whether the changelog has lost records that no checkpoint has.
func (p *planner) changelogLost() bool { return len(p.Changelog.Lost) > 0 && !p.Changelog.Covered }

// keepStateRemedy returns advice on how the user can keep state that this run cannot use.
func (p *planner) keepStateRemedy() string {
	if p.changelogLost() {
		return "start a worker whose state directory has a checkpoint from after the lost records"
	}
	return "go back to the file and the program that wrote it"
}
