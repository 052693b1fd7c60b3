package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/shell"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/statestore"
)

// planner decides whether each operator's state is kept, migrated, rebuilt or lost.
// It only reads.
type planner struct {
	*committed.RecoveryScan
	plannerEnv
	policy *StatePolicy

	lacks      map[*dsl.Node]*operators.Lack      // set by scanChangelog
	layouts    map[string]*statestore.StateLayout // likewise, by stable name
	afterSteps bool                               // it plans for the time when no operator has steps left

	// Set by verify:
	verdicts   map[*dsl.Node]connectors.Verdict // on the sources and sinks that are stale
	unverified []string                         // a sentence for each that could not be asked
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
	connector   func(*dsl.Node) connectors.Env  // to open one
}

// planAll decides the fate of all state in the changelog.
func (p *planner) planAll(ctx context.Context) ([]OperatorState, error) {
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
	last := p.Recorded.Epoch.Names // nil if the last epoch did not record any
	left, err := p.scanChangelog(ctx)
	if err != nil {
		return nil, err
	}
	p.Stored = map[string]bool{}
	for as := range left {
		p.Stored[as] = true
	}
	nodes := map[string]*dsl.Node{} // by stable name
	for _, f := range p.plan.Stages {
		nodes[p.last.StableName(f.Head)] = f.Head
	}
	had := last.Owners(dsl.Operator)
	all := p.incompleteStates()
	for i := range all {
		if state := left[all[i].as]; state != nil {
			all[i].Entries = state.entries()
			delete(left, all[i].as)
		}
	}
	for as, state := range left {
		n, was := nodes[as], had[as]
		if state.entries() == 0 && !p.rebuildRequested(n) || n == nil && last != nil && was == "" {
			continue // nothing to lose, or lost by an earlier run
		}
		s := OperatorState{Operator: cmp.Or(was, as), Fate: StateKept, Entries: state.entries(), as: as}
		if n == nil {
			p.planOrphaned(&s, last != nil)
		} else {
			s.Operator = n.Name
			p.planExisting(&s, n, state.layout, was, last != nil)
			if doubt := p.doubt(n); s.unreadable == nil && doubt != "" {
				s.mixed, s.Reason = n, doubt
				s.warn = s.warn || p.Recorded.Epoch.Fingerprints == nil && p.formatChanged(n) // by the upgrade, not by the user
			}
			p.planHeldRows(&s, n)
		}
		all = append(all, s)
	}
	all = p.planChangelogLoss(p.planAdded(all))
	p.planSeekBack(all)
	slices.SortFunc(all, func(a, b OperatorState) int { return strings.Compare(a.Operator, b.Operator) })
	if all, err = p.planStaleSources(ctx, all); err != nil {
		return nil, err
	}
	if err := p.planRebuilds(ctx, all); err != nil {
		return nil, err
	}
	all = append(p.planMissedChanges(all), p.planOutboxes()...)
	sinks, err := p.planSinks(ctx, all)
	if err != nil {
		return nil, err
	}
	intakes, err := p.planIntakes(ctx)
	return append(p.refuseUnfinished(append(all, p.planStaleSinks(sinks)...)), intakes...), err
}

// planOrphaned handles state without an operator. The first release did not record operators, so
// the state may be from an older run. That only warns: an unchanged pipeline must start.
func (p *planner) planOrphaned(s *OperatorState, recorded bool) {
	if p.joinTookOver(s.Operator) {
		s.Fate = StateMigrated
		s.Reason = "the join that reads this table holds it now"
		s.dropped = true
		return
	}
	s.Reason = "no operator in the file uses its state"
	s.Remedy = fmt.Sprintf("if it has another name now, give that operator `was: %s`", s.Operator)
	if owner, _, isPart := strings.Cut(s.Operator, "."); isPart {
		s.Remedy = fmt.Sprintf("if %s has another name now, give it `was: %[1]s`", owner)
	}
	if recorded {
		p.markLost(s)
		return
	}
	s.Fate, s.warn = StateLost, true
}

// planExisting handles the state of an operator that is still in the file.
func (p *planner) planExisting(s *OperatorState, n *dsl.Node, layout *statestore.StateLayout, was string, recorded bool) {
	if layout != nil {
		if why := whyUnreadable(n.Op, layout); why != "" {
			s.Reason, s.unreadable = why, n
			return
		}
		if layout.Version < n.Op.StateVersion || layout.Text != n.Op.StateLayout {
			s.Fate, s.Reason = StateMigrated, "it is written in a newer format, which older programs refuse"
		}
		if timing := n.Op.Timing; timing != nil && timing.FormerLayout != "" && layout.Text == timing.FormerLayout {
			s.Reason = "its open windows finish on their old grid, and later ones follow the zone"
		}
	}
	switch {
	case recorded && was == "":
		s.Reason, s.warn = "an earlier version of the pipeline left it; rows that were read since are not in it", true
	case recorded && was != n.Name:
		s.Reason = "it was " + was
	}
}

// whyUnreadable returns why an operator cannot read stored state, or "" if it can.
func whyUnreadable(op *operators.Plan, stored *statestore.StateLayout) string {
	if stored.Text != op.StateLayout {
		if op.ReadsLayout == nil {
			return fmt.Sprintf("its state has layout %q, and it now needs %q", stored.Text, op.StateLayout)
		}
		if err := op.ReadsLayout(stored.Text); err != nil {
			return err.Error()
		}
	}
	if stored.Version < cmp.Or(op.OldestState, op.StateVersion) || stored.Version > op.StateVersion {
		return fmt.Sprintf("its state has version %d, and this program reads version %d", stored.Version, op.StateVersion)
	}
	return ""
}

// markLost marks state as lost. The run refuses to start unless StatePolicy.Drop allows it.
func (p *planner) markLost(s *OperatorState) {
	s.Fate, s.dropped = StateLost, p.mayDrop(s)
	if s.dropped {
		s.warn, s.Remedy = true, ""
		return
	}
	s.Refused = true
	s.Remedy += fmt.Sprintf("; to discard its state, run with --drop-state %s", s.Operator)
}

func (p *planner) mayDrop(s *OperatorState) bool { return names(p.policy.Drop, s.Operator) }

// storedState summarizes one operator's records in the changelog.
type storedState struct {
	keys   map[uint64]struct{} // by their hashes
	layout *statestore.StateLayout
	// overflowed is set once there were more keys than MaxEntries. Later tombstones may delete all that
	// were counted and leave others, so the state then never passes for empty.
	overflowed bool
}

func (s *storedState) entries() int {
	if s.overflowed {
		return MaxEntries
	}
	return len(s.keys)
}

// scanChangelog reads the whole changelog and counts the live entries by stable name. It also audits buffered rows.
func (p *planner) scanChangelog(ctx context.Context) (map[string]*storedState, error) {
	n, err := p.topics.Partitions(ctx, p.plan.ChangelogTopic())
	if errors.Is(err, client.ErrUnknownTopic) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	found := map[string]*storedState{}
	seed := maphash.MakeSeed()
	audits := p.newHeldAudits()
	err = p.topics.ReadTopic(ctx, p.plan.ChangelogTopic(), make([]int64, n), func(partition int32, key, value []byte) error {
		operator, own, err := statestore.Owner(key)
		if err != nil {
			return err
		}
		audits.read(operator, partition, key, value)
		s := found[operator]
		if s == nil {
			s = &storedState{keys: map[uint64]struct{}{}}
			found[operator] = s
		}
		h := maphash.Bytes(seed, key) + uint64(partition)
		switch {
		case !own && value != nil:
			layout, err := statestore.ReadLayout(value)
			s.layout = &layout
			return err
		case s.overflowed:
		case value == nil:
			delete(s.keys, h)
		default:
			s.keys[h] = struct{}{}
			if len(s.keys) >= MaxEntries {
				s.keys, s.overflowed = nil, true
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	p.layouts = map[string]*statestore.StateLayout{}
	for as, s := range found {
		p.layouts[as] = s.layout
	}
	return found, p.finishAudits(ctx, audits, n)
}

// planChangelogLoss marks the state of every operator of the last epoch as unreadable: nothing tells
// whose records are gone.
func (p *planner) planChangelogLoss(all []OperatorState) []OperatorState {
	if len(p.Changelog.Lost) == 0 || p.Changelog.Covered {
		return all
	}
	for _, f := range p.plan.Stages {
		if p.Recorded.Epoch.Names != nil && !p.existed(f.Head) {
			continue
		}
		var s *OperatorState
		all, s = p.stateOf(all, f.Head)
		s.unreadable, s.mixed = f.Head, nil
		s.Reason = p.Changelog.Error()
		if p.last.HasLedgers { // they were in the changelog too
			s.Reason += ", so results that were provisional at the end of the last run may be written again"
		}
	}
	return all
}

// remedy returns the way to keep unreadable state as it is.
func (p *planner) remedy() string {
	if len(p.Changelog.Lost) == 0 || p.Changelog.Covered {
		return "go back to the file and the program that wrote it"
	}
	return "start a worker whose state directory has a checkpoint from after the lost records"
}

// planSeekBack marks the state as lost that holds rows which a rewound source reads again.
func (p *planner) planSeekBack(all []OperatorState) {
	fed := plan.DownstreamOf(p.plan.Graph, p.Resume.Rewound...)
	for i := range all {
		s := &all[i]
		if s.Fate == StateLost || !slices.ContainsFunc(p.plan.Stages, func(f *plan.Fragment) bool { return fed[f.Head] && p.last.StableName(f.Head) == s.as }) {
			continue
		}
		s.unreadable, s.mixed = nil, nil
		s.Reason = "its state holds rows that would be read again, because " + p.Resume.DescribeMoves()
		s.Remedy = "to reprocess with the right state, use " + shell.Rewind(p.plan.Graph.Name, "TIME") +
			"; to set them back, run with --moved-offsets undo; to keep its state and have those rows count twice or be late, with --moved-offsets accept"
		p.markLost(s)
	}
}

// joinTookOver reports whether an operator is a source's own table that an older release kept only
// to feed stateless operators before a join. Those now run on the source's changes.
func (p *planner) joinTookOver(operator string) bool {
	name, isTable := strings.CutSuffix(operator, ".table")
	if !isTable || p.Recorded.Epoch.Fingerprints != nil {
		return false
	}
	for source := range p.plan.Tables {
		if source.Name == name || source.Was == name {
			return true
		}
	}
	return false
}
