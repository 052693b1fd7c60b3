package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/overview"
	"github.com/millrace/millrace/engine/internal/plan"
)

// When windows change between final and corrected, the targets of their sinks hold results of the former kind. No target
// may get a window twice, or lose a final window whose input is gone. So corrected windows replace final ones only if
// all of them can be computed again. In every other case the sink needs a new target, and the former one stays as it is.

// planCorrectedSink completes the plan of a table's sink, if windows upstream were final and are now corrected.
func (p *planner) planCorrectedSink(ctx context.Context, s *OperatorState, c *sinkChange) error {
	n, windows := c.sink, p.changedKindBefore(c.sink)
	if windows == nil || windows.Op.Corrected == nil {
		return nil
	}
	c.isNew = c.isNew || p.Recorded.Epoch.Fingerprints.IsAssumed(p.last.Names.TargetID(n)) // it may never have had a table
	if c.isNew {
		if had, err := p.hasStream(ctx, n); !had || err != nil {
			return err
		}
	}
	holds := fmt.Sprintf("%s holds final results", targetText(n))
	if p.policy.drops(n.Name) {
		s.refresh.stale, s.warn = ignoreStale, true
		s.Reason = holds + ", which stay beside the corrected ones"
		return nil
	}
	obstacle, err := p.whyIrreplaceable(ctx, c, windows)
	if err != nil {
		return err
	}
	switch {
	case obstacle != "":
		s.Refused, s.waits = true, false
		s.Reason = fmt.Sprintf("%s, which corrected ones cannot replace, because %s", holds, obstacle)
		s.Remedy = fmt.Sprintf("if you want corrected results of %s, also give this sink %s", windows.Name, newTargetForStream(p.past, c))
	case c.isNew:
		s.refresh.stale, s.refresh.replacesStream = sweepStale, n.Sink.Topic != ""
		s.Reason = fmt.Sprintf("%s; the rebuild of %s deletes all that it holds, and writes the corrected table there", holds, windows.Name)
		s.warn = true
	}
	return nil
}

// hasStream reports whether a target that has never had a table may hold the rows of a stream.
func (p *planner) hasStream(ctx context.Context, sink *dsl.Node) (bool, error) {
	last := &p.Recorded.Epoch
	switch {
	case sink.Sink.Topic != "":
		empty, err := p.topics.NeverWritten(ctx, sink.Sink.Topic)
		return !empty, err
	case sink.Sink.AfterCommit != nil: // a terminal holds nothing
		return false, nil
	case sink.Sink.Outbox != nil && plan.Target(sink) != "":
		for _, box := range last.Outboxes {
			if box.Shape.Target == committed.ShapeOf(sink).Target {
				return true, nil
			}
		}
		return false, nil
	}
	return last.Names.Owners(dsl.Sink)[p.last.Names.Of(sink)] != "", nil
}

// newTargetForStream is newTargetFor for a sink that may have written a stream. No epoch records the file of a stream.
func newTargetForStream(p past, c *sinkChange) string {
	if n := c.sink; c.isNew && n.Sink.Topic == "" && n.Sink.Outbox == nil && plan.Target(n) != "" {
		return "a new name and a new " + n.Verb
	}
	if c.sink.Sink.Topic == "" && c.sink.Sink.Outbox != nil && c.sink.Sink.Outbox.Keys != nil {
		return "a new table"
	}
	return newTargetFor(p, c.sink)
}

// whyIrreplaceable returns why the final results in a sink's target must stay, or "".
func (p *planner) whyIrreplaceable(ctx context.Context, c *sinkChange, windows *dsl.Node) (string, error) {
	b, err := p.planBackfill(ctx, p.backfillOf([]*dsl.Node{windows}, nil))
	if err != nil {
		return "", err
	}
	switch gaps := b.allGapsOf(windows); {
	case len(gaps) > 0:
		return describeGaps(gaps), nil
	case b.blocked != "":
		return b.blocked, nil
	case c.lost:
		return "the state of " + windows.Name + " is dropped", nil
	case !c.isNew: // it has had a table, whose refresh follows the usual rules
		return "", nil
	case p.plan.SharesTarget(c.sink):
		return "another sink writes there too", nil
	case !p.plan.ListsOwnKeys(c.sink):
		return "it cannot take a row back", nil
	case c.sink.Sink.Topic == "":
		return "", nil
	}
	return p.whyTopicStays(ctx, c.sink.Sink.Topic)
}

// whyTopicStays returns why the pipeline must not delete the records of a stream's topic, or "".
func (p *planner) whyTopicStays(ctx context.Context, topic string) (string, error) {
	readers, writers, err := overview.UsersOf(ctx, p.client, topic)
	if err != nil {
		return "", err
	}
	other := slices.IndexFunc(writers, func(name string) bool { return name != p.plan.Graph.Name })
	switch {
	case len(readers) > 0:
		return fmt.Sprintf("its readers would count those windows twice (pipeline %s)", strings.Join(readers, ", ")), nil
	case other >= 0:
		return fmt.Sprintf("pipeline %s writes there too", writers[other]), nil
	case len(writers) == 0:
		return "nothing shows that this pipeline has written them", nil
	}
	if allowed, err := p.topics.MayReplaceStream(ctx, topic); !allowed || err != nil {
		return "the pipeline lacks the ACLs delete and alter-configs on the topic", err
	}
	return "", nil
}

// planFinalSinks refuses each sink that would append final results to a target which holds corrected ones.
func (p *planner) planFinalSinks() (refused []OperatorState) {
	recorded := p.Recorded.Epoch.Fingerprints
	for _, n := range p.plan.Graph.Nodes {
		if n.Kind != dsl.Sink || n.Table != nil || recorded == nil || recorded.Targets[p.last.Names.TargetID(n)].Table == "" {
			continue
		}
		topic, windows := n.Sink.Topic, p.changedKindBefore(n)
		upserts := topic == "" && len(n.Key) > 0 && p.plan.ListsOwnKeys(n)
		if windows == nil || upserts || n.Sink.AfterCommit != nil || p.policy.drops(n.Name) {
			continue
		}
		refused = append(refused, OperatorState{
			Operator: n.Name, Sink: true, Fate: StateRefreshed, Refused: true,
			Reason: targetText(n) + " holds corrected results, and would get the open windows a second time",
			Remedy: fmt.Sprintf("if you want final results of %s, also give this sink %s", windows.Name, newTargetFor(p.past, n)),
		})
	}
	return refused
}
