package committed

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/operators/columnar"
)

// With --accept-gap, a source that reads a stream continues in a topic that was deleted and created again. This is called
// adopting the topic. The recovery scan then shows the last epoch as if it stood at the beginning of the new topic, and
// the old topic becomes a former input.

// adoptable reports whether a source can continue in a recreated topic. A table cannot, since it would keep the rows that
// the new topic lacks.
func adoptable(p *plan.Plan, source *dsl.Node) bool {
	return p.SourceTopics(source) != "" && !plan.HasIntake(source) && !p.IsTableSource(source)
}

// Recreated reports whether a source topic has the name of an input's topic, but another ID.
func (l *Recorded) Recreated(in Input) bool {
	id := l.sourceTopics[in.Topic]
	return id != "" && in.TopicID != "" && id != in.TopicID
}

// recreatedTopics returns the adoptable topics whose present ID in ids differs from their ID in any of the records.
func (l *Log) recreatedTopics(ids map[string]string, records ...Record) (topics []string) {
	for _, f := range l.plan.Sources {
		for _, topic := range l.plan.SourceTopics(f.Head).Names() {
			differs := func(r Record) bool { return r.TopicIDs[topic] != "" && r.TopicIDs[topic] != ids[topic] }
			if adoptable(l.plan, f.Head) && ids[topic] != "" && slices.ContainsFunc(records, differs) {
				topics = append(topics, topic)
			}
		}
	}
	return topics
}

// adoptTopics changes the scan so that it continues in the topics that were created again. All partitions must change in
// one commit, so for a running layout of several shards it returns a *BrokenLayout instead.
func (l *Log) adoptTopics(ctx context.Context, s *RecoveryScan, topics map[string]*client.Topic) error {
	log := s.Recorded
	if log.Layout.Distributed() && !l.readOnly {
		shards, err := l.Preview().readShards(ctx, log.Layout, nil) // read all shards, since this shard may have read nothing of a topic
		if recreated := l.recreatedTopics(log.sourceTopics, append(shards, log.Epoch)...); recreated != nil {
			return &BrokenLayout{log.Layout, fmt.Sprintf("topic %s was deleted while the shards read it", recreated[0])}
		}
		return err
	}
	for _, topic := range l.recreatedTopics(log.sourceTopics, log.Epoch) {
		log.saveCommittedRecord()
		log.adopted = append(log.adopted, topic)
		log.Epoch.resetToNewTopic(topics[topic], log.sourceTopics[topic])
		s.dropEpochOffsets(topic)
	}
	return nil
}

// resetToNewTopic sets all partitions of a recreated topic to offset 0, at the least watermark of the old topic. It
// replaces the maps that it changes.
func (r *Record) resetToNewTopic(t *client.Topic, id string) {
	watermark := columnar.MaxTime
	for tp := range r.OffsetsIn(topicname.Selection(t.Name)) {
		at, _ := r.Position(tp)
		watermark = min(watermark, at.Watermark)
	}
	r.dropPartitions(t.Name)
	r.TopicIDs = merged(r.TopicIDs, map[string]string{t.Name: id})
	for _, tp := range logrange.Partitions(t.Name, len(t.Partitions)) {
		r.Offsets[tp.String()], r.Origins[tp.String()] = 0, Origin{}
		if watermark != columnar.MinTime && watermark != columnar.MaxTime {
			r.Watermarks[tp.String()] = watermark
		}
	}
}

// dropPartitions removes what the record has of a topic's partitions. It replaces the maps that it changes.
func (r *Record) dropPartitions(topic string) {
	r.Offsets, r.Watermarks = withoutTopic(r.Offsets, topic), withoutTopic(r.Watermarks, topic)
	r.Highest, r.Origins = withoutTopic(r.Highest, topic), withoutTopic(r.Origins, topic)
	r.Compactions = withoutTopic(r.Compactions, topic)
}

// withoutTopic returns a new map with the entries of other topics' partitions.
func withoutTopic[V any](byPartition map[string]V, topic string) map[string]V {
	others := merged(byPartition, nil)
	maps.DeleteFunc(others, func(tp string, _ V) bool { return strings.HasPrefix(tp, topic+"/") })
	return others
}
