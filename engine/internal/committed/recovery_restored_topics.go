package committed

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/offsetmeta"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/restoredtopic"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// A source can continue in a topic that was deleted, and then restored from a backup under a new ID:
//
//  1. If the topic has all records that were read, it is the same input, and only the recorded ID changes.
//  2. Otherwise the state has rows that no replay finds. With consent the source continues at the first new record,
//     and the old topic becomes a former input, as in recovery_recreated_topics.go.
//  3. One commit does that for all partitions. So shards first drain to a cut, under the old ID and without reading.

// AwaitsCut reports whether a shard must read no source, since a topic was restored or has left during its layout.
func (s *RecoveryScan) AwaitsCut() bool { return s.Recorded.frozen != nil }

// Restored reports whether the topic of a table's sink has ever been restored.
func (s *RecoveryScan) Restored(sink *dsl.Node) bool { return s.restoredTargets[sink.Sink.Topic] }

// followRestored changes the scan so that it continues in the source topics that were restored since the last epoch.
func (l *Log) followRestored(ctx context.Context, s *RecoveryScan, topics map[string]*client.Topic, policy ResumePolicy) (err error) {
	log := s.Recorded
	var read []string
	for _, f := range l.plan.Sources {
		if !plan.HasIntake(f.Head) {
			read = append(read, log.TopicsOf(l.plan.SourceTopics(f.Head))...)
		}
	}
	for _, name := range read {
		t := topics[name]
		switch {
		case !restoredtopic.Is(t):
		case log.Layout.Distributed() && !l.readOnly:
			err = l.freezeRestored(ctx, s, t.Name)
		case log.Recreated(Input{Topic: t.Name, TopicID: log.Epoch.TopicIDs[t.Name]}):
			err = l.continueInRestored(ctx, s, t, policy)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// freezeRestored keeps a shard at its positions in the deleted topic until the next cut, if any shard has read the
// deleted topic.
func (l *Log) freezeRestored(ctx context.Context, s *RecoveryScan, topic string) error {
	log := s.Recorded
	shards, err := l.Preview().readShards(ctx, log.Layout, nil)
	for _, r := range append(shards, log.Epoch) {
		if was := r.TopicIDs[topic]; log.Recreated(Input{Topic: topic, TopicID: was}) {
			log.frozen = append(log.frozen, topic)
			log.sourceTopics[topic] = was
			maps.DeleteFunc(s.offsets, func(tp client.TopicPartition, _ client.Committed) bool { return tp.Topic == topic })
			break
		}
	}
	return err
}

// continueInRestored changes the scan as if the last epoch had read the restored topic. Without --accept-gap, it fails if
// the topic lacks records that the pipeline has read.
func (l *Log) continueInRestored(ctx context.Context, s *RecoveryScan, t *client.Topic, policy ResumePolicy) error {
	ends, err := restoredtopic.Ends(ctx, l.client, t)
	if err != nil {
		return err
	}
	log := s.Recorded
	log.saveCommittedRecord()
	was, now := log.Epoch.TopicIDs[t.Name], log.sourceTopics[t.Name]
	log.Epoch.TopicIDs = merged(log.Epoch.TopicIDs, map[string]string{t.Name: now})
	lost := log.Epoch.limitTo(t.Name, ends)
	gap := fmt.Sprintf("topic %s was restored without records that pipeline %s has read: %s", t.Name, l.plan.Graph.Name, firstOf(lost))
	switch {
	case !restoredtopic.From(t, was):
		gap = fmt.Sprintf("topic %s was restored from another topic of that name than pipeline %s has last read, so the pipeline must skip all restored records or may count them twice", t.Name, l.plan.Graph.Name)
		for partition, end := range ends {
			log.Epoch.Offsets[client.TopicPartition{Topic: t.Name, Partition: partition}.String()] = end
		}
	case lost == nil:
		gap = ""
	}
	switch {
	case gap == "":
		log.replaceTopicID(was, now)
	case !policy.AcceptGap:
		return fmt.Errorf("%w: %s; to keep all state and results, and continue with the new records, run with --accept-gap", connectors.ErrOutOfRange, gap)
	default:
		log.adopted = append(log.adopted, t.Name)
		log.Epoch.Highest = withoutTopic(log.Epoch.Highest, t.Name)
	}
	log.restored = merged(log.restored, map[string]string{t.Name: gap})
	s.dropEpochOffsets(t.Name)
	return nil
}

// dropEpochOffsets removes from the scan the group's offsets that epochs have committed for a topic which has been
// replaced. Offsets that a user has set stay.
func (s *RecoveryScan) dropEpochOffsets(topic string) {
	maps.DeleteFunc(s.offsets, func(tp client.TopicPartition, at client.Committed) bool {
		_, _, foreign := offsetmeta.Parse(at.Metadata)
		return tp.Topic == topic && foreign == nil
	})
}

// saveCommittedRecord keeps l.Epoch, as it was committed, in l.beforeAdoption. It must precede a change that moves
// l.Epoch to a new topic.
func (l *Recorded) saveCommittedRecord() {
	if l.beforeAdoption == nil {
		l.beforeAdoption = new(l.Epoch)
	}
}

// replaceTopicID replaces a topic's ID in all side records. It can replace bytes blindly, because an ID is too long to
// occur by chance.
func (l *Recorded) replaceTopicID(was, now string) {
	for key, value := range l.side {
		if bytes.Contains(value, []byte(was)) {
			l.changeSideRecord(key, bytes.ReplaceAll(value, []byte(was), []byte(now)))
		}
	}
}

// limitTo lowers the record's offsets in a topic to the topic's end offsets, and describes the ranges that were read
// beyond these ends. It replaces the maps that it changes.
func (r *Record) limitTo(topic string, ends map[int32]int64) (lost []string) {
	r.Offsets, r.Origins = merged(r.Offsets, nil), merged(r.Origins, nil)
	for tp, offset := range r.OffsetsIn(topicname.Selection(topic)) {
		end := ends[tp.Partition]
		if offset > end {
			r.Offsets[tp.String()] = end
			lost = append(lost, offsetRange(tp, end, offset))
		}
		if origin, ok := r.Origins[tp.String()]; ok {
			origin.First = min(origin.First, end)
			if origin.Snapshot != nil {
				origin.Snapshot = new(min(*origin.Snapshot, end))
			}
			r.Origins[tp.String()] = origin
		}
	}
	slices.Sort(lost)
	return lost
}
