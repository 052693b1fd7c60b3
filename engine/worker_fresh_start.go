package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/overview"
	"github.com/millrace/millrace/engine/internal/upgrade"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// remoteSearchTimeout bounds the search for earlier results in each remote system.
const remoteSearchTimeout = 10 * time.Second

// checkFreshStart refuses a pipeline without any epoch whose sinks would add their rows to those of an earlier run.
// It follows upgrade.Check, which has loaded the last epoch.
func (w *groupMembership) checkFreshStart(ctx context.Context) error {
	s := w.shard
	if !s.Last.FoundNone() {
		return nil
	}
	var faults []error
	for _, n := range s.Plan.Graph.Nodes {
		if n.Kind != dsl.Sink || slices.Contains(w.policy.Drop, n.Name) || slices.Contains(w.policy.Drop, upgrade.AllOperators) {
			continue
		}
		target, remedy, err := w.earlierResults(ctx, n)
		if err != nil {
			return fmt.Errorf("sink %s: look for earlier results: %w", n.Name, err)
		}
		if target == "" {
			continue
		}
		resume := "to continue that run, use its --data or --brokers"
		if s.Plan.TemporaryLog {
			resume = "with --data DIR, later runs continue instead"
		}
		harm := "they would count twice"
		if n.Table != nil && n.Sink.Log != nil {
			harm = "nothing would delete its outdated rows"
		}
		faults = append(faults, Fault{
			Node: n, Problem: s.Plan.Graph.Hide(target + " has the results of an earlier run, and this one starts from scratch, so " + harm),
			Fix: s.Plan.Graph.Hide(fmt.Sprintf("%s, or append all the same with --drop-state %s; %s", remedy, n.Name, resume)),
		})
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

// earlierResults describes a sink's target if that has results of the pipeline, and says how to clear it.
func (w *groupMembership) earlierResults(ctx context.Context, n *dsl.Node) (target, remedy string, _ error) {
	s := w.shard
	if sink := s.Sinks()[n]; sink != nil {
		return sink.EarlierResults()
	}
	if outbox := n.Sink.Outbox; outbox != nil && outbox.EarlierResults != nil {
		ctx, cancel := context.WithTimeout(ctx, remoteSearchTimeout)
		defer cancel()
		target, remedy, err := outbox.EarlierResults(ctx, s.Connector(n))
		if err != nil { // a sink may lack the right to read, and its rows can wait for a system that is down
			s.Logger.Warn(s.Plan.Graph.Hide(fmt.Sprintf("sink %s: cannot tell whether its target has the results of an earlier run, which would count twice: %v", n.Name, err)))
		}
		return target, remedy, nil
	}
	// Without transactions, records can also be those of a first epoch that failed.
	if n.Sink.Log == nil || s.Plan.TemporaryLog || w.options.AtLeastOnce {
		return "", "", nil
	}
	topics := []string{n.Sink.Topic}
	if n.Sink.Topic == "" {
		all, err := s.Client.ListTopics(ctx)
		if err != nil {
			return "", "", err
		}
		topics = nil
		for _, t := range all {
			if topicname.InFamily(t.Name, n.Sink.TopicPrefix) {
				topics = append(topics, t.Name)
			}
		}
	}
	for _, topic := range topics {
		if found, err := overview.HasResultsOf(ctx, s.Client, topic, s.Plan.Graph.Name, max(s.Plan.Graph.Options.Workers, 1)); found || err != nil {
			return "topic " + topic, "run `millrace topic delete " + topic + "`, or write to another topic", err
		}
	}
	return "", "", nil
}
