package upgrade

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/operators/columnar"
)

// RewindPlan is what a rewind does.
type RewindPlan struct {
	Pipeline string `json:"pipeline"`
	// To is the time to which the pipeline returns; zero for the beginning. It is earlier than the requested time if an
	// interrupted rewind had an earlier time. In a chain it is the time of the commit to which the pipeline returns.
	To time.Time `json:"to,omitzero"`
	// Edited is set if the pipeline last ran with another file. Its workers must then be started with the present file.
	Edited  bool           `json:"edited,omitempty"`
	Effects []RewindEffect `json:"effects"`
	// Gaps says which input is missing or has changed. Only StatePolicy.AcceptGap allows any.
	Gaps []string `json:"gaps,omitempty"`
	// Readers names the pipelines that would count rows twice, unless they are rewound with this one.
	Readers []string `json:"readers,omitempty"`
}

// RewindEffect is what a rewind does to one node.
type RewindEffect struct {
	Kind string `json:"kind"` // "source", "operator" or "sink"
	Name string `json:"name"`
	// Rows is about how many offsets of a source the workers read again, and Replayed how many the rewind
	// reads to rebuild the state. A topic can have fewer rows than offsets.
	Rows     int64  `json:"rows,omitempty"`
	Replayed int64  `json:"replayed,omitempty"`
	Effect   string `json:"effect"`
}

// rewind is the plan of a rewind, from which RewindPlan is derived. Its methods also carry it out.
type rewind struct {
	*planner
	shard *shard.Shard
	to    int64 // the time to return to, in microseconds; MinTime for the beginning
	asked int64 // the requested time, which in a chain can be later than to

	chain   *chainRewind            // nil unless the planner has a link
	outputs []committed.ChainRewind // see Link

	operators    []*dsl.Node // the operators whose state is computed
	rezoned      []*dsl.Node // the operators whose earlier windows change from UTC to their time zone
	backfillPlan *backfillPlan
	removed      []string // the stable names of operators that the file no longer has
	positions    map[committed.SplitKey]*targetPosition
	retired      map[*dsl.Node]gap                // by source, the files that no worker would open again
	changed      map[*dsl.Node]bool               // the tables that cannot be read as they were
	compacted    map[string]committed.Compaction  // by partition
	rewound      []rewoundPartition               // the partitions from which compaction can still remove records
	refreshes    []func()                         // each marks a sink in the next epoch
	renewing     map[*dsl.Node]connectors.Verdict // the tables that continue from a new snapshot, stale or not
	restarted    []*dsl.Node                      // the stale sinks whose verdicts end
	repeating    []*dsl.Node                      // the sinks whose topics keep results that are written again

	effects  []RewindEffect
	refusals []string
	gaps     []*rewindGap
	inexact  *rewindGap // set if a sink needs a rewind point, and there is none
}

// planRewind plans a rewind of the epoch that s has loaded.
func (p *planner) planRewind(ctx context.Context, s *shard.Shard, q RewindRequest) (*rewind, error) {
	p.link = q.Link
	to, at := q.To, columnar.MinTime
	if !to.IsZero() {
		at = max(to.UnixMilli(), 0) * 1000 // as precise as a record's timestamp
	}
	name := p.plan.Graph.Name
	switch {
	case to.After(time.Now()):
		return nil, fmt.Errorf("pipeline %s cannot be rewound to %s, which is in the future", name, timeText(at))
	case p.Recorded.Epoch.Epoch == 0:
		return nil, fmt.Errorf("pipeline %s has not run on this log, so there is nothing to rewind", name)
	}
	splits, err := s.Discover(ctx)
	if err != nil {
		return nil, err
	}
	s.Last.LoadOffsets(&p.Resume)
	r, err := p.planExactRewind(ctx, s, splits, at)
	if err != nil {
		return nil, err
	}
	if q.Link != nil {
		q.Link.Outputs = r.outputs
	}
	return r, r.refusal(ctx, splits)
}

func (p *planner) planRewindTo(ctx context.Context, s *shard.Shard, splits shard.Splits, to int64) (*rewind, error) {
	r := &rewind{planner: p, shard: s, to: to, asked: to, positions: map[committed.SplitKey]*targetPosition{},
		retired: map[*dsl.Node]gap{}, changed: map[*dsl.Node]bool{}, renewing: map[*dsl.Node]connectors.Verdict{},
		compacted: map[string]committed.Compaction{}}
	for _, f := range p.plan.Stages {
		if !plan.EmitsChanges(f.Head) { // it keeps nothing beyond an epoch
			r.operators = append(r.operators, f.Head)
		}
	}
	if p.link != nil {
		if err := r.choosePoint(ctx); err != nil {
			return nil, err
		}
	}
	if err := r.planSources(ctx, splits); err != nil {
		return nil, err
	}
	if p.link != nil {
		r.checkChainHistory()
	}
	if p.link != nil && !p.link.alone {
		r.planChainInputs()
		if err := r.planChainOutputs(ctx); err != nil {
			return nil, err
		}
	}
	if err := r.checkKinds(ctx); err != nil {
		return nil, err
	}
	r.planOperators()
	r.planSinkEffects(ctx)
	intakes, err := p.planIntakes(ctx)
	if err != nil {
		return nil, err
	}
	for _, lost := range append(p.planOutboxes(), intakes...) {
		r.refusals = append(r.refusals, fmt.Sprintf("%s: %s; first run this file, which says what to do about that", lost.Operator, lost.Reason))
	}
	return r, nil
}

func (r *rewind) refusal(ctx context.Context, splits shard.Splits) error {
	if r.allowed() {
		return nil
	}
	reasons := slices.Clone(r.refusals)
	for _, g := range r.needsConsent() {
		if !r.policy.AcceptGap {
			reasons = append(reasons, g.String()+remedyOf([]gap{g.gap}, "; "))
		}
	}
	text := fmt.Sprintf("pipeline %s cannot be rewound to %s, so nothing was changed:\n%s", r.plan.Graph.Name, timeText(r.asked), strings.Join(reasons, "\n"))
	if len(r.refusals) > 0 {
		return errors.New(r.plan.Graph.Hide(text))
	}
	refused := &RewindGapError{text: r.plan.Graph.Hide(text)}
	if r.link == nil || r.link.alone {
		lone := *r.planner
		lone.link = nil
		refused.FindEarliest(eventtime.Time(r.asked), func(to time.Time) bool {
			later, err := lone.planExactRewind(ctx, r.shard, splits, to.UnixMicro())
			return err == nil && later.allowed()
		})
	}
	return refused
}

func (r *rewind) refuse(n *dsl.Node, format string, args ...any) {
	r.refusals = append(r.refusals, fmt.Sprintf("%s %s: %s", n.Kind, n.Name, fmt.Sprintf(format, args...)))
}

func (r *rewind) describe() *RewindPlan {
	described := &RewindPlan{Pipeline: r.plan.Graph.Name, To: eventtime.Time(r.to), Effects: slices.Clone(r.effects)}
	if r.link != nil && r.link.alone {
		described.To = eventtime.Time(r.asked)
	}
	for i, e := range described.Effects {
		described.Effects[i].Effect = r.plan.Graph.Hide(e.Effect)
	}
	for _, gap := range r.needsConsent() {
		described.Gaps = append(described.Gaps, r.plan.Graph.Hide(gap.String()))
	}
	return described
}

func (r *rewind) addEffect(kind dsl.Kind, name, effect string) {
	r.effects = append(r.effects, RewindEffect{Kind: kind.String(), Name: name, Effect: effect})
}

// checkKinds refuses windows that change between final and corrected, since only a run deals with the former results in
// their sinks.
func (r *rewind) checkKinds(ctx context.Context) error {
	if !slices.ContainsFunc(r.operators, func(n *dsl.Node) bool { return HasCalls(n) && r.last.Fingerprints.LayoutChanged(n) }) {
		return nil
	}
	if r.stored == nil {
		if err := r.scanChangelog(ctx); err != nil {
			return err
		}
	}
	for _, n := range r.operators {
		if r.changesKind(n) {
			r.refuse(n, "%s; %s; otherwise first run this file, which says what to do about that", describeKindChange(n), r.keepKindRemedy(n))
		}
	}
	return nil
}

func (r *rewind) planOperators() {
	// Operators whose earlier windows had UTC's bounds move to their time zone only if all input is read again, since
	// windows that stay would overlap the new windows. All operators move or none does, since a join may pair their
	// windows.
	former := slices.DeleteFunc(slices.Clone(r.operators), func(n *dsl.Node) bool { return !r.last.Operators.HasFormerGrid(n) })
	if r.to == columnar.MinTime && r.readsAllAgain(former) {
		r.rezoned = former
	}
	for _, n := range r.operators {
		effect := "its state is rebuilt as of that time"
		if r.to == columnar.MinTime {
			effect = "its state is set back to the beginning"
		}
		if slices.Contains(r.rezoned, n) {
			effect += "; its earlier windows now follow the zone too, so a target that keeps old rows has them with both bounds"
		} else if slices.Contains(former, n) {
			effect += "; its earlier windows keep UTC's bounds, since not all input is read again"
		}
		if n.Op.Lookup {
			effect += "; rows that are read again meet its table as it is now"
		}
		if plan.HasClockTimers(n) {
			effect += "; " + timersRestart
		}
		r.addEffect(dsl.Operator, n.Name, effect)
	}
	for _, n := range r.plan.Graph.Nodes {
		if !callsService(n) {
			continue
		}
		effect := "its service is asked again for the rows that are read again, and may answer otherwise now"
		switch {
		case r.policy.AcceptGap:
		case r.canTry(n):
			effect += "; this command tries it first, and changes nothing if it fails those rows"
		default:
			effect += "; this command cannot try those rows, so check that it is up"
		}
		r.addEffect(dsl.Operator, n.Name, effect+"; rows that it fails afterwards go by on_error, also if they once passed")
	}
	had, has := r.Recorded.Epoch.Names.Owners(dsl.Operator), r.last.Names.Owners(dsl.Operator)
	for _, as := range slices.Sorted(maps.Keys(had)) {
		if has[as] == "" {
			r.removed = append(r.removed, as)
			r.addEffect(dsl.Operator, had[as], "the file no longer has it, so its state is dropped")
		}
	}
}

// timeText formats a time as the rewind command accepts it.
func timeText(micros int64) string {
	if micros == columnar.MinTime {
		return "earliest"
	}
	return time.UnixMicro(micros).UTC().Format(time.RFC3339Nano)
}
