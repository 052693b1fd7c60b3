package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/outbox"
	"github.com/millrace/millrace/engine/internal/overview"
	"github.com/millrace/millrace/engine/internal/upgrade"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/query/outputs"
)

// checkFreshStart refuses a pipeline without any epoch whose sinks would add their rows to those of an earlier run.
// A remote target that is down is left to its outbox, which asks before the first delivery. checkFreshStart follows
// upgrade.Check, which has loaded the last epoch.
func (w *groupMembership) checkFreshStart(ctx context.Context) error {
	s := w.shard
	s.FreshStart = committed.FreshStart{}
	var faults []error
	for _, n := range s.Plan.Graph.Nodes {
		if n.Kind != dsl.Sink {
			continue
		}
		if slices.Contains(w.policy.Drop, n.Name) || slices.Contains(w.policy.Drop, upgrade.AllOperators) {
			s.FreshStart.Accepted = append(s.FreshStart.Accepted, n)
			continue
		}
		if !s.Last.FoundNone() {
			continue
		}
		switch found, err := w.earlierResults(ctx, n); {
		case err != nil && (n.Sink.Outbox == nil || n.Sink.Outbox.Receiver != ""): // an error of the log
			return fmt.Errorf("sink %s: look for earlier results: %w", n.Name, err)
		case errors.Is(err, connectors.ErrTransient):
			s.FreshStart.Unchecked = append(s.FreshStart.Unchecked, committed.ShapeOf(n).Target)
		case err != nil:
			fault := faultsIn(s.Plan.Graph, n, err)[0]
			fault.EarlierResults = true
			faults = append(faults, fault)
		default:
			refused, err := w.refuseResults(ctx, n, found)
			if err != nil {
				return fmt.Errorf("sink %s: ask what the other writers of its target read: %w", n.Name, err)
			}
			if refused != nil {
				faults = append(faults, *refused)
			}
		}
	}
	if len(faults) == 0 {
		return nil
	}
	// The results can be those of another worker, which has committed the first epoch meanwhile.
	if err := upgrade.Check(ctx, s, w.policy); err != nil || !s.Last.FoundNone() {
		return err
	}
	if w.hasLostEpochs(ctx) {
		return nil // the take-over refuses that, and has the right remedy
	}
	return errors.Join(faults...)
}

// refuseResults returns the fault of a sink whose target has earlier results that it would repeat, or nil.
func (w *groupMembership) refuseResults(ctx context.Context, n *dsl.Node, all []*connectors.EarlierResults) (*Fault, error) {
	p := w.shard.Plan
	resume := "; if that run had another --data or --brokers, use those to continue it"
	if p.TemporaryLog {
		resume = "; with --data DIR, later runs continue instead"
	}
	for _, found := range all {
		switch refusal, err := outbox.Refusal(ctx, p.Graph.Name, n, found, w.shard.MayRepeat); {
		case err != nil:
			return nil, err
		case refusal != nil:
			return &Fault{Node: n, Problem: p.Graph.Hide(refusal.Problem), Fix: p.Graph.Hide(refusal.Fix + resume), EarlierResults: true}, nil
		}
	}
	return nil, nil
}

// mayRepeat implements outbox.MayRepeat. Nothing tells a renamed and edited pipeline from a second one over the same
// input. So any writer counts, unless the user runs both together, or the log knows that the other reads something else.
func (p *Pipeline) mayRepeat(ctx context.Context, other string) (bool, error) {
	if slices.Contains(p.options.State.Beside, other) {
		return false, nil
	}
	differs, err := overview.ReadsNone(ctx, p.shard.Client, other, committed.Inputs(p.shard.Plan.Graph))
	return !differs, err
}

// hasLostEpochs reports whether the group's offsets or the changelog show epochs, although the splits topic has none.
func (w *groupMembership) hasLostEpochs(ctx context.Context) bool {
	s := w.shard
	offsets, _ := s.Client.FetchOffsets(ctx, s.Plan.Graph.Name, false) // after an error, the refusal stands
	for _, at := range offsets {
		if strings.HasPrefix(at.Metadata, "v1 ") {
			return true
		}
	}
	_, hasState, _ := overview.LastContents(ctx, s.Client, s.Plan.ChangelogTopic())
	return hasState
}

// earlierResults returns what the targets of a sink have. An entry can be nil.
func (w *groupMembership) earlierResults(ctx context.Context, n *dsl.Node) (found []*connectors.EarlierResults, _ error) {
	s := w.shard
	if sink := s.Sinks()[n]; sink != nil {
		target, remedy, err := sink.EarlierResults()
		if target != "" {
			found = append(found, &connectors.EarlierResults{Target: target, Remedy: remedy})
		}
		return found, err
	}
	if receiver := outputs.ReceiverOf(n); receiver != "" {
		deleted, err := overview.DeletedWriters(ctx, s.Client, []string{receiver})
		if err != nil {
			return nil, err
		}
		present, err := w.otherWriters(ctx, receiver)
		if writers := append(present, deleted[receiver]...); len(writers) > 0 {
			found = append(found, &connectors.EarlierResults{Target: "its receiver", Remedy: "send to another receiver", Writers: writers})
		}
		return found, err
	}
	if n.Sink.Outbox != nil {
		remote, err := outbox.EarlierResults(ctx, n, s.Connector(n))
		return append(found, remote), err
	}
	// Without transactions, records can also be those of a first epoch that failed.
	if n.Sink.Log == nil || s.Plan.TemporaryLog || w.options.AtLeastOnce {
		return nil, nil
	}
	topics := []string{n.Sink.Topic}
	if n.Sink.Topic == "" {
		all, err := s.Client.ListTopics(ctx)
		if err != nil {
			return nil, err
		}
		topics = nil
		for _, t := range all {
			if topicname.InFamily(t.Name, n.Sink.TopicPrefix) {
				topics = append(topics, t.Name)
			}
		}
	}
	shared := n.Table == nil || n.Sink.Topic == "" // several pipelines can share a stream's topic, but a table's has only its rows
	deleted, err := overview.DeletedWriters(ctx, s.Client, topics)
	if err != nil {
		return nil, err
	}
	for _, topic := range topics {
		writers, hasRecords, err := overview.LastWriters(ctx, s.Client, topic)
		if err != nil {
			return nil, err
		}
		inTopic := &connectors.EarlierResults{Target: "topic " + topic, Remedy: "run `millrace topic delete " + topic + "` if nobody needs its records, or write to another topic"}
		if shared && hasRecords { // the records of a busy writer can hide those of the others
			declared, err := w.otherWriters(ctx, topic)
			if err != nil {
				return nil, err
			}
			inTopic.Writers = slices.Concat(writers, declared, deleted[topic])
		}
		if len(inTopic.Writers) > 0 || !shared && hasRecords {
			found = append(found, inTopic)
		}
	}
	return found, nil
}

// otherWriters returns the pipelines that have had a sink for a topic or a receiver, except this one and those beside it.
func (w *groupMembership) otherWriters(ctx context.Context, target string) ([]string, error) {
	s := w.shard
	return overview.WritersOf(ctx, s.Client.Cluster(), target, append(slices.Clone(w.policy.Beside), s.Plan.Graph.Name))
}
