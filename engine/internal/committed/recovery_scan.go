package committed

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
)

// RecoveryScan is what a run finds in the log: the last epoch, and what has happened since to the offsets and records
// that the epoch relies on. A take-over and the preview of a deployment decide by the same scan.
type RecoveryScan struct {
	Recorded *Recorded
	offsets  map[client.TopicPartition]client.Committed // the group's committed offsets
	starts   map[client.TopicPartition]int64            // the log start offsets of the source topics and internal topics

	Resume    Resumption
	Changelog ChangelogLoss
	// LostRows is set if the last layout ends, or has ended, without rows that were between its shards.
	LostRows bool
	// OutboxLosses says, by stable name, what has happened to the topics of outboxes.
	OutboxLosses map[string]string
	// Stored holds the stable names that have records in the changelog. It is nil unless package upgrade has read the
	// changelog.
	Stored map[string]bool

	restarts        map[string]bool // see RestartOutbox
	trimmedTargets  map[string]bool // by topic; see Trimmed
	restoredTargets map[string]bool // by topic; see Restored
}

// RecoveryScan reads the last epoch, and fails if no run can continue from it. It changes nothing.
//
// Log starts are read before offsets, and offsets before the epoch, so that the progress of a
// running pipeline never looks like a loss.
func (l *Log) RecoveryScan(ctx context.Context, policy ResumePolicy) (*RecoveryScan, error) {
	s := &RecoveryScan{Recorded: NewRecorded(), starts: map[client.TopicPartition]int64{}}
	topics, err := l.scanTopics(ctx, s)
	if err != nil {
		return nil, err
	}
	// Only a take-over may wait for pending commits, because it has fenced their producer.
	s.offsets, err = l.client.FetchOffsets(ctx, l.plan.Graph.Name, !l.readOnly)
	if err != nil && !l.mayIgnore(err) {
		return nil, fmt.Errorf("read the group's offsets: %w", err)
	}
	if _, exists := topics[l.plan.SplitsTopic()]; exists {
		if s.Recorded, err = l.readSplitsBy(ctx, s.offsets); err != nil {
			return nil, err
		}
	}
	if s.Recorded.Epoch.Temporary {
		return nil, fmt.Errorf("pipeline %s cannot be resumed: it was started over bounded input without --data, and such a run saves no state; "+
			"run it from scratch, and pass --data with a new directory if later runs should resume", l.plan.Graph.Name)
	}
	if err := l.scanShards(ctx, s, policy); err != nil {
		return nil, err
	}
	if l.nameIntakes(&s.Recorded.Epoch) {
		return l.RecoveryScan(ctx, policy) // the scan has used wrong names for the intakes' topics
	}
	if s.Recorded.tableTopics, s.restoredTargets, err = l.tableTopicIDs(ctx); err != nil {
		return nil, err
	}
	s.Recorded.sourceTopics, s.Recorded.groupOffsets = sourceTopicIDs(topics), s.offsets
	if s.trimmedTargets, err = l.findTrimmedTargets(ctx, s.Recorded.Epoch.Refreshes); err != nil {
		return nil, err
	}
	l.followPatterns(s, topics)
	if err := l.followRestored(ctx, s, topics, policy); err != nil {
		return nil, err
	}
	if policy.AcceptGap {
		if err := l.adoptTopics(ctx, s, topics); err != nil {
			return nil, err
		}
	}
	if err := l.checkTopics(s, topics); err != nil {
		return nil, err
	}
	for _, name := range []string{l.plan.SplitsTopic(), l.plan.ChangelogTopic()} {
		if topics[name] != nil {
			if err := l.checkCleanupPolicy(ctx, name, s.Recorded.Epoch.Epoch > 0); err != nil {
				return nil, err
			}
		}
	}
	if s.OutboxLosses, err = l.findOutboxLosses(ctx, s.Recorded.Epoch.Outboxes); err != nil {
		return nil, err
	}
	if s.Resume, err = l.planResumption(ctx, s, policy); err != nil {
		return nil, err
	}
	if changelog := topics[l.plan.ChangelogTopic()]; changelog != nil {
		s.Changelog, err = l.findChangelogLoss(ctx, s.Recorded.Layout, s.Recorded.extent(s.offsets[home(l.plan, s.Recorded.Layout, l.shard)].Metadata), logrange.Partitions(changelog.Name, len(changelog.Partitions)), s.starts)
	}
	return s, err
}

// scanTopics sets s.starts, and returns the existing topics that the pipeline reads. The value is nil for a topic that a
// preview is not authorized to describe.
func (l *Log) scanTopics(ctx context.Context, s *RecoveryScan) (map[string]*client.Topic, error) {
	topics := map[string]*client.Topic{}
	for _, need := range l.plan.Topics() {
		if !need.Reads {
			continue
		}
		t, err := l.client.DescribeTopic(ctx, need.Name)
		switch {
		case errors.Is(err, client.ErrUnknownTopic):
			continue
		case (!need.Own || need.Trims) && l.mayIgnore(err): // an intake may have another name, and its ACLs are checked later
			topics[need.Name] = nil
			continue
		case err != nil:
			return nil, err
		}
		starts, err := l.client.ListOffsets(ctx, client.Earliest, logrange.Partitions(t.Name, len(t.Partitions))...)
		if err != nil {
			return nil, err
		}
		topics[need.Name] = t
		maps.Copy(s.starts, starts)
	}
	return topics, l.scanMatchedTopics(ctx, s, topics)
}

// checkTopics fails if a topic has been deleted or recreated since the last epoch, if state_partitions has changed, or if
// the splits topic has lost records.
func (l *Log) checkTopics(s *RecoveryScan, topics map[string]*client.Topic) error {
	last, record := NewEpoch(l.plan), &s.Recorded.Epoch
	last.Number.Store(record.Epoch)
	last.Topics.frozen = s.Recorded.frozen
	maps.Copy(last.Topics.ids, record.TopicIDs)
	for _, need := range l.plan.Topics() {
		var err error
		switch t, exists := topics[need.Name]; {
		case t != nil:
			err = last.Topics.checkID(t.Name, t.ID)
		case !exists && need.Reads && record.TopicIDs[need.Name] != "":
			err = last.Topics.recreatedError(need.Name, "was deleted since epoch %d of pipeline %s, which used it", record.Epoch, l.plan.Graph.Name)
		}
		if err != nil {
			return err
		}
	}
	if t, wanted := topics[l.plan.ChangelogTopic()], l.plan.Graph.Options.StatePartitions; t != nil && record.Epoch > 0 && len(t.Partitions) != wanted {
		return fmt.Errorf("options.state_partitions is %d, but the pipeline has state in %d partitions, so it cannot start: set it back to %[2]d", wanted, len(t.Partitions))
	}
	for _, o := range s.offsets {
		if err := last.Topics.CheckSplitsTopic(l.committedEpoch(o)); err != nil {
			return err
		}
	}
	if start := s.starts[splitsPartition(l.plan)]; start > 0 && (record.Epoch == 0 || len(s.Recorded.Splits)+len(s.Recorded.sinks)+s.Recorded.marks.count() < record.Records) {
		return fmt.Errorf("%w: topic %s has lost its records before offset %d, and with them how far sources were read and sinks written; %s",
			connectors.ErrOutOfRange, l.plan.SplitsTopic(), start, startOver(l.plan))
	}
	return nil
}
