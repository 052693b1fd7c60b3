package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/shell"
	"github.com/millrace/millrace/log/client"
)

// Reread describes the part of a source that a rebuild reads again.
type Reread struct {
	Source string    `json:"source"`
	Rows   int64     `json:"rows"`          // approximate
	From   time.Time `json:"from,omitzero"` // when the first of them was written; zero if unknown
	// Deleted is the number of earlier rows that no longer exist, and that results will lack.
	Deleted int64 `json:"deleted"`
	// Missing names the files that held the deleted rows.
	Missing []string `json:"missing,omitempty"`
	// Changed is set for a reference file that is no longer the one that the pipeline has read.
	Changed bool `json:"changed,omitempty"`

	ahead bool // see connectors.SourcePlan.ReplaysAhead
}

func (r Reread) String() string {
	s := fmt.Sprintf("%s again from %s, about %s", r.Source, r.From.Format(time.RFC3339), rows(r.Rows))
	if r.From.IsZero() {
		s = fmt.Sprintf("%s again, about %s", r.Source, rows(r.Rows))
	}
	if r.Rows == 0 {
		s = "nothing of " + r.Source
	}
	switch {
	case r.ahead && r.Rows > 0:
		s += " (from a new snapshot of its table)"
	case r.Changed:
		s += " (its file has changed, and earlier rows are joined with the new version)"
	case len(r.Missing) > 0:
		const named = 3
		files := strings.Join(r.Missing[:min(len(r.Missing), named)], ", ")
		if more := len(r.Missing) - named; more > 0 {
			files += fmt.Sprintf(" and %d more", more)
		}
		s += fmt.Sprintf(" (missing or rewritten: %s; results will lack about %s)", files, rows(r.Deleted))
	case r.Deleted > 0:
		s += fmt.Sprintf(" (%s before that are deleted, and will be missing in results)", rows(r.Deleted))
	}
	return s
}

func rows(n int64) string {
	if n == 1 {
		return "1 row"
	}
	return fmt.Sprintf("%d rows", n)
}

// rebuildRequested reports whether the options ask to rebuild an operator's unreadable state. A request
// stands until its rebuild is complete.
func (p *planner) rebuildRequested(n *dsl.Node) bool {
	if n == nil || slices.Contains(p.policy.Drop, n.Name) {
		return false
	}
	if p.renewedSources(n) != nil {
		return true
	}
	return p.policy.rebuilds(n.Name) || (p.interrupted(n) || p.includedBehind(n)) && !names(p.policy.Drop, n.Name)
}

// planRebuilds decides the fate of state that is unreadable or mixes rows of two versions.
func (p *planner) planRebuilds(ctx context.Context, all []OperatorState) error {
	for i := range all {
		s := &all[i]
		if p.rebuildRequested(s.mixed) {
			s.unreadable = s.mixed
		} else if s.mixed != nil && p.repeatable(s.mixed) {
			s.Remedy = "to recompute it from the input, run with --rebuild-state " + s.Operator
		}
		if s.unreadable == nil {
			continue
		}
		if err := p.planRebuild(ctx, s); err != nil {
			return err
		}
	}
	if err := p.planReloads(ctx, all); err != nil {
		return err
	}
	for i := range all {
		for _, n := range all[i].rebuilds {
			for j := range all {
				if all[j].Operator == n.Name && j != i {
					all[j].follow(&all[i])
				}
			}
		}
	}
	for i := range all {
		all[i].waits = rebuildRefused(all, all[i].Operator)
	}
	return nil
}

// rebuildRefused reports whether an operator is part of a rebuild, but of none that the run would begin.
func rebuildRefused(all []OperatorState, operator string) (refused bool) {
	for _, s := range all {
		if slices.ContainsFunc(s.rebuilds, func(n *dsl.Node) bool { return n.Name == operator }) {
			refused = true
			if !s.Refused {
				return false
			}
		}
	}
	return refused
}

// follow marks s as rebuilt together with an upstream operator.
func (s *OperatorState) follow(upstream *OperatorState) {
	if s.unreadable == nil {
		s.Fate = StateRebuilt
		s.Reason = "it depends on results of " + upstream.Operator
		s.Remedy = ""
	}
	if s.Fate == StateRebuilt && !upstream.Refused {
		s.Refused, s.Remedy = false, ""
	}
}

func (p *planner) planRebuild(ctx context.Context, s *OperatorState) error {
	s.Remedy = p.remedy()
	if p.interrupted(s.unreadable) {
		s.Remedy = "nothing can bring its old state back"
	}
	with := p.withKeptAhead(p.plan.KeyedFrom(append(p.withNewTables(s.unreadable), p.renewedSources(s.unreadable)...)...))
	reads, err := p.rereads(ctx, with, nil)
	if sink := p.unreplaceableSink(with); err == nil && sink != nil && s.mixed != nil {
		err = notRebuildable(fmt.Sprintf("sink %s cannot be rebuilt in place (give it %s)", sink.Name, p.newTargetFor(sink)))
	}
	var cannot notRebuildable
	if errors.As(err, &cannot) && s.mixed != nil {
		s.Reason = s.Reason + "; it cannot be rebuilt, because " + string(cannot)
		s.Remedy = ""
		s.warn = true
		return nil
	}
	if errors.As(err, &cannot) {
		s.Reason += "; it cannot be rebuilt, because " + string(cannot)
		p.markLost(s)
		return nil
	}
	if err != nil {
		return err
	}
	if !p.rebuildRequested(s.unreadable) && p.mayDrop(s) {
		p.markLost(s)
		return nil
	}
	s.Fate = StateRebuilt
	s.Reads = reads
	s.rebuilds = with
	again := s.describeReads()
	if p.rebuildRequested(s.unreadable) {
		s.Remedy, s.Reason = "", s.Reason+"; the run reads "+again
		return nil
	}
	s.Refused = true
	s.Remedy = fmt.Sprintf("run with --rebuild-state %s to read %s; with --drop-state %s to discard its state; or %s", s.Operator, again, s.Operator, s.Remedy)
	return nil
}

// describeReads returns what a rebuild reads, in words. It sets warn if results will lack rows.
func (s *OperatorState) describeReads() string {
	if len(s.Reads) == 0 {
		return "its tables from their state"
	}
	var texts []string
	for _, r := range s.Reads {
		s.warn = s.warn || r.Deleted > 0 || r.Changed
		texts = append(texts, r.String())
	}
	return strings.Join(texts, ", and ")
}

// unreplaceableSink returns a sink that would refuse to start if the operators were rebuilt, or nil.
func (p *planner) unreplaceableSink(operators []*dsl.Node) *dsl.Node {
	for _, n := range p.plan.TableSinks() {
		s := OperatorState{Operator: n.Name, refresh: &refresh{}}
		if c := p.sinkChange(n, []OperatorState{{rebuilds: operators}}); c.rebuilt {
			p.planStaleKeys(&s, c)
		}
		if s.Refused {
			return n
		}
	}
	return nil
}

// reportUnusedPolicy warns about each name in the policy that is not in the pipeline, and about each
// rebuild that is asked for but not needed.
func (p *planner) reportUnusedPolicy(found []OperatorState) {
	for _, name := range p.policy.Rebuild {
		named := func(n *dsl.Node) bool { return names([]string{name}, n.Name) }
		used := slices.ContainsFunc(found, func(s OperatorState) bool {
			if s.outside != nil && named(s.outside) {
				return true
			}
			if s.Sink {
				return s.refresh != nil && (named(s.refresh.sink) || named(s.refresh.table()))
			}
			return s.unreadable != nil && named(s.unreadable) || slices.ContainsFunc(s.rebuilds, named)
		})
		used = used || slices.ContainsFunc(p.plan.Graph.Nodes, func(n *dsl.Node) bool { return n.Kind == dsl.Source && named(n) && p.renewedSources(n) != nil })
		if !slices.ContainsFunc(p.plan.Graph.Nodes, named) {
			p.logger.Warn(fmt.Sprintf("--rebuild-state %s does nothing: the pipeline has no operator or sink of that name", name))
		} else if !used {
			p.logger.Warn(fmt.Sprintf("--rebuild-state %s does nothing: it is not needed for any edit or known loss; to compute all results again, run %s",
				name, shell.Rewind(p.plan.Graph.Name, "earliest")))
		}
	}
}

// notRebuildable is the reason why state cannot be rebuilt.
type notRebuildable string

func (i notRebuildable) Error() string { return string(i) }

// rereads returns the input needed to rebuild operators and to reload others.
func (p *planner) rereads(ctx context.Context, operators, reloaded []*dsl.Node) ([]Reread, error) {
	if p.atLeastOnce {
		return nil, notRebuildable("the pipeline has no transactions")
	}
	if ahead := p.keptAhead(operators, reloaded); len(ahead) > 0 {
		return nil, notRebuildable(fmt.Sprintf("%s would be computed from a newer snapshot than its state", ahead[0].Name))
	}
	graph := p.backfillOf(operators, reloaded)
	if err := graph.checkRepeatable(); err != nil {
		return nil, err
	}
	var all []Reread
	for _, n := range graph.sources() {
		r, err := p.reread(ctx, n)
		if err != nil {
			return nil, err
		}
		if r.Changed && feedsTable(p.plan.Graph, n, operators) {
			return nil, notRebuildable(fmt.Sprintf("the file of source %s has changed since it was read (run the previous version of the pipeline once more first)", n.Name))
		}
		all = append(all, r)
	}
	return all, nil
}

// keptAhead returns the tables that a backfill would compute from a source's present rows, although their state
// stays. They must be rebuilt too, or their readers would hold rows that they never retract.
func (p *planner) keptAhead(operators, reloaded []*dsl.Node) []*dsl.Node {
	graph := p.backfillOf(operators, reloaded)
	ahead := slices.DeleteFunc(graph.sources(), func(n *dsl.Node) bool { return !n.Source.ReplaysAhead })
	return slices.DeleteFunc(p.plan.KeyedFrom(ahead...), func(n *dsl.Node) bool {
		return n.Table == nil || !slices.Contains(graph.nodes, n) || slices.Contains(graph.operators, n)
	})
}

// withKeptAhead adds those tables to some operators, and what follows them.
func (p *planner) withKeptAhead(with []*dsl.Node) []*dsl.Node {
	for ahead := p.keptAhead(with, nil); len(ahead) > 0; ahead = p.keptAhead(with, nil) {
		with = p.plan.KeyedFrom(slices.Concat(with, ahead)...)
	}
	return with
}

func (p *planner) reread(ctx context.Context, n *dsl.Node) (Reread, error) {
	src, r := p.sources[n], Reread{Source: n.Name, ahead: n.Source.ReplaysAhead}
	if src == nil { // the pipeline is not open
		opened, err := n.Source.New(p.connector(n), plan.SourceColumns(n))
		if err != nil {
			return r, fmt.Errorf("open source %s: %w", n.Name, err)
		}
		defer opened.Close()
		src = opened
	}
	again, ok := src.(connectors.Replayer)
	if !ok {
		return r, notRebuildable(fmt.Sprintf("source %s cannot be read again up to where the pipeline has stopped", n.Name))
	}
	committed := map[string][]byte{}
	for k, at := range p.Recorded.Splits {
		if k.Source == p.last.StableName(n) {
			committed[k.Split] = at.Position
		}
	}
	if resumer, ok := src.(connectors.Resumer); ok {
		resumer.Resume(committed)
	}
	splits, err := src.Splits(ctx)
	if err != nil {
		return r, fmt.Errorf("source %s: list splits: %w", n.Name, err)
	}
	for _, s := range withRetired(n, src, splits, committed) {
		p.resumeMarks(src, n, s)
		e, err := again.Extent(ctx, s, p.stoppedAt(n, s))
		if errors.Is(err, connectors.ErrNoReplay) {
			return r, notRebuildable(fmt.Sprintf("source %s %v", n.Name, err))
		}
		if err != nil {
			return r, fmt.Errorf("source %s: %w", n.Name, err)
		}
		r.Rows, r.Deleted = r.Rows+e.Rows, r.Deleted+e.Deleted
		r.Changed = r.Changed || e.Changed
		if e.Missing != "" {
			r.Missing = append(r.Missing, e.Missing)
		}
		if r.From.IsZero() || !e.From.IsZero() && e.From.Before(r.From) {
			r.From = e.From
		}
	}
	return r, nil
}

func (p *planner) resumeMarks(src connectors.Source, n *dsl.Node, s connectors.Split) {
	if m, ok := src.(connectors.Marker); ok {
		m.ResumeMarks(s.ID, p.Recorded.MarksOf(committed.SplitKey{Source: p.last.StableName(n), Split: s.ID}))
	}
}

// stoppedAt returns the position of a split in the last epoch, or nil.
func (p *planner) stoppedAt(n *dsl.Node, s connectors.Split) []byte {
	if p.plan.SourceTopic(n) == "" {
		return p.Recorded.Splits[committed.SplitKey{Source: p.last.StableName(n), Split: s.ID}].Position
	}
	at, known := p.Recorded.Epoch.Position(client.TopicPartition{Topic: p.plan.SourceTopic(n), Partition: s.Partition})
	if !known {
		return nil
	}
	return at.Position
}

// Dropping an operator's state discards what it has taken from streams. It must not discard its
// tables: they send each row only once, and retract it later. So the operator is reloaded, by a
// backfill in which its streams are empty. The tables computed from it follow.

// planReloads finds the operators to reload, and lists them with every state that is lost.
func (p *planner) planReloads(ctx context.Context, all []OperatorState) error {
	var reloaded []*dsl.Node
	for _, f := range p.plan.Stages {
		n := f.Head
		follows := !n.Op.EmitsChanges && slices.ContainsFunc(n.Inputs, func(edges []dsl.Edge) bool {
			return plan.IsTable(edges[0]) && slices.ContainsFunc(plan.PathsTo(edges...), func(path plan.TablePath) bool { return slices.Contains(reloaded, path.Origin) })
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
		case s.Fate != StateLost || s.Source:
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
	s.Reason = "it holds rows of a table whose state is dropped"
	s.Remedy = ""
	s.mixed = nil
	if plan.ReadsOnlyTables(n) || s.as == "" {
		s.Fate = StateRebuilt
		return nil
	}
	s.unreadable = n
	return p.planRebuild(ctx, s)
}
