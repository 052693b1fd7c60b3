package committed

import (
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/restoredtopic"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// The topics that a source's patterns match come and go:
//
//  1. A new topic is like new partitions, and needs no take-over.
//  2. A topic leaves when it is deleted, hidden by ACLs, or no longer selected. The recovery scan then moves its positions
//     from the epoch's record to a side record, and it becomes a former input.
//  3. If the same topic returns, or is restored from a backup, it continues at those positions. Another topic of the same
//     name is a new topic.
//  4. One commit does that for all partitions. So shards first drain to a cut, as in recovery_restored_topics.go.
//  5. No pattern matches a topic that a sink has written while the pipeline had a pattern, even after that sink is gone.

// ErrTopicsChanged means that a topic has left or returned since the recovery scan, so the shard must take over again.
var ErrTopicsChanged = fmt.Errorf("%w: the topics that a pattern matches have changed", connectors.ErrTransient)

const (
	// leftPrefix is followed by a topic's name in the key of its leftTopic.
	leftPrefix = "left//"
	// writtenKey names the side record that lists each dsl.Node.WrittenTopics that the pipeline has had.
	writtenKey = "written-topics"
)

// leftTopic is where the pipeline stood in a topic that has left. Its maps are those of a Record.
type leftTopic struct {
	ID         string            `json:"id,omitempty"`
	Offsets    map[string]int64  `json:"offsets,omitempty"`
	Watermarks map[string]int64  `json:"watermarks,omitempty"`
	Origins    map[string]Origin `json:"origins,omitempty"`
}

// scanMatchedTopics is scanTopics for the topics that patterns match. It adds them to topics.
func (l *Log) scanMatchedTopics(ctx context.Context, s *RecoveryScan, topics map[string]*client.Topic) error {
	if !l.plan.HasPatterns() {
		return nil
	}
	matched, err := l.client.SelectTopics(ctx, nil, l.plan.Matches)
	if err != nil {
		return err
	}
	for _, t := range matched {
		topics[t.Name] = t
	}
	starts, err := l.client.ListOffsets(ctx, client.Earliest, logrange.PartitionsOf(matched)...)
	maps.Copy(s.starts, starts)
	return err
}

// followPatterns changes the scan for the topics that have left or returned since the last epoch.
func (l *Log) followPatterns(s *RecoveryScan, topics map[string]*client.Topic) {
	log := s.Recorded
	var written []string
	log.sideRecord(writtenKey, &written)
	for _, f := range l.plan.Sources {
		selected := without(l.plan.SourceTopics(f.Head), written)
		for name := range topics {
			if selected.Has(name) {
				log.selected = append(log.selected, name)
			}
		}
	}
	slices.Sort(log.selected)
	drainsFirst := log.Layout.Distributed() && !l.readOnly
	for _, name := range log.Epoch.inputTopics() {
		switch {
		case !l.hasLeft(log, name, topics[name]):
		case drainsFirst:
			log.frozen = append(log.frozen, name)
			log.selected = slices.DeleteFunc(log.selected, func(other string) bool { return other == name })
		default:
			log.leave(name)
		}
	}
	for _, name := range log.selected {
		var left leftTopic
		if drainsFirst || !log.sideRecord(leftPrefix+name, &left) {
			continue
		}
		log.changeSideRecord(leftPrefix+name, nil)
		if log.continues(left.ID, topics[name]) {
			log.resume(name, left)
		} else {
			s.dropEpochOffsets(name)
		}
	}
}

func without(selected topicname.Selection, written []string) topicname.Selection {
	for _, topics := range written {
		selected = selected.Without(topics)
	}
	return selected
}

// inputTopics returns the sorted topics that an epoch has read.
func (r *Record) inputTopics() []string {
	topics := slices.Collect(maps.Keys(r.Reads))
	for partition := range r.Offsets {
		topic, _ := topicname.CutPartition(partition)
		topics = append(topics, topic)
	}
	return slices.Compact(slices.Sorted(slices.Values(topics)))
}

// hasLeft reports whether a topic of the last epoch has left a source of several topics. t is the present topic of that
// name, or nil. A topic that is selected by name never leaves: the pipeline stops if it is deleted.
func (l *Log) hasLeft(log *Recorded, name string, t *client.Topic) bool {
	if l.plan.Matches(name) {
		return !log.Selects(name) || !log.continues(log.Epoch.TopicIDs[name], t)
	}
	isRead := func(f *plan.Fragment) bool { return l.plan.SourceTopics(f.Head).Has(name) }
	wasAmongSeveral := func(input string) bool {
		_, topics, _ := strings.Cut(input, " ")
		return topicname.Selection(topics).IsSeveral() && topicname.Selection(topics).Has(name)
	}
	was := log.Epoch.Fingerprints
	return was != nil && !slices.ContainsFunc(l.plan.Sources, isRead) && slices.ContainsFunc(was.Inputs, wasAmongSeveral)
}

// continues reports whether the positions in the topic with an ID apply to t. followRestored judges a restored topic.
func (l *Recorded) continues(id string, t *client.Topic) bool {
	return t == nil || !l.Recreated(Input{Topic: t.Name, TopicID: id}) || restoredtopic.Is(t)
}

// leave moves a topic's positions from the last epoch to a leftTopic.
func (l *Recorded) leave(topic string) {
	l.saveCommittedRecord()
	r := &l.Epoch
	left := leftTopic{r.TopicIDs[topic], onlyTopic(r.Offsets, topic), onlyTopic(r.Watermarks, topic), onlyTopic(r.Origins, topic)}
	l.changeSideRecord(leftPrefix+topic, encodeSide(left))
	r.dropPartitions(topic)
	r.TopicIDs = merged(r.TopicIDs, nil)
	delete(r.TopicIDs, topic)
	l.left = append(l.left, topic)
}

// resume undoes leave.
func (l *Recorded) resume(topic string, left leftTopic) {
	l.saveCommittedRecord()
	r := &l.Epoch
	r.Offsets, r.Watermarks = merged(r.Offsets, left.Offsets), merged(r.Watermarks, left.Watermarks)
	r.Origins = merged(r.Origins, left.Origins)
	r.TopicIDs = merged(r.TopicIDs, map[string]string{topic: left.ID})
}

// onlyTopic returns a new map with the entries of a topic's partitions.
func onlyTopic[V any](byPartition map[string]V, topic string) map[string]V {
	own := maps.Clone(byPartition)
	maps.DeleteFunc(own, func(tp string, _ V) bool { return !strings.HasPrefix(tp, topic+"/") })
	return own
}

// Selects reports whether a recovery scan has found a topic that a source reads.
func (l *Recorded) Selects(topic string) bool {
	_, found := slices.BinarySearch(l.selected, topic)
	return found
}

// TopicsOf returns the topics of a selection: those that it names, and those that a recovery scan has found.
func (l *Recorded) TopicsOf(topics topicname.Selection) []string { return among(topics, l.selected) }

func among(topics topicname.Selection, found []string) []string {
	all := topics.Names()
	for _, name := range found {
		if topics.Matches(name) {
			all = append(all, name)
		}
	}
	return all
}

// loadPatterns forgets which topics the patterns have matched, and makes the next epoch record the topics of the sinks.
func (ts *Topics) loadPatterns(log *Recorded) {
	ts.selected, ts.written = log.selected, nil
	if !ts.plan.HasPatterns() {
		return
	}
	maps.DeleteFunc(ts.splits, func(_ SplitKey, tp client.TopicPartition) bool { return ts.plan.Matches(tp.Topic) })
	maps.DeleteFunc(ts.ids, func(topic, _ string) bool { return ts.plan.Matches(topic) })
	log.sideRecord(writtenKey, &ts.written)
	for _, n := range ts.plan.Graph.Nodes {
		if topics := n.WrittenTopics(); topics != "" && !slices.Contains(ts.written, topics) {
			ts.written = append(ts.written, topics)
		}
	}
	if ts.written != nil && !ts.distributed() {
		ts.side.set(writtenKey, ts.written)
	}
}

// loadUnstarted finds the sources of several topics that no epoch has had yet.
func (ts *Topics) loadUnstarted(log *Recorded) {
	ts.unstarted = nil
	for _, f := range ts.plan.Sources {
		topics := ts.plan.SourceTopics(f.Head)
		if topics.IsSeveral() && !hadNode(log, f.Head, ts.names.Of(f.Head)) && !slices.ContainsFunc(log.Epoch.inputTopics(), topics.Has) {
			ts.unstarted = append(ts.unstarted, f.Head)
		}
	}
}

// Selector returns the function that tells whether a source lists a topic.
func (ts *Topics) Selector(source *dsl.Node) func(topic string) bool {
	topics, frozen := without(ts.plan.SourceTopics(source), ts.written), ts.frozen
	return func(topic string) bool {
		return topics.Has(topic) && !(slices.Contains(frozen, topic) && topics.Matches(topic))
	}
}

// checkMatched returns ErrTopicsChanged if a source's patterns no longer match the topics that the epoch knows, or
// match a topic that has left.
func (ts *Topics) checkMatched(source *dsl.Node, splits []connectors.Split) error {
	topics := ts.plan.SourceTopics(source)
	if !topics.HasPatterns() {
		return nil
	}
	listed := make(map[string]string, len(splits)) // hex IDs, by name
	for _, s := range splits {
		id := s.Incarnation
		listed[logrange.OfSplit(topics, s.ID, s.Partition).Topic] = hex.EncodeToString(id[:])
	}
	known := maps.Clone(ts.ids)
	for _, tp := range ts.splits {
		known[tp.Topic] = ts.ids[tp.Topic]
	}
	for topic, was := range known {
		if now, exists := listed[topic]; (!exists || was != "" && was != now) && topics.Matches(topic) && !slices.Contains(ts.frozen, topic) {
			return fmt.Errorf("%w: %s is gone", ErrTopicsChanged, topic)
		}
	}
	for topic := range listed {
		if !ts.distributed() && ts.side.value(leftPrefix+topic) != nil {
			return fmt.Errorf("%w: %s is back", ErrTopicsChanged, topic)
		}
	}
	return nil
}

// Matched returns the sorted topics that the sources have listed because a pattern matches them.
func (ts *Topics) Matched() (topics []string) {
	for _, tp := range ts.splits {
		if ts.plan.Matches(tp.Topic) {
			topics = append(topics, tp.Topic)
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// keepFrozen adds to a shard's record its positions in the topics that have left during the layout, which no source lists.
// The take-over after the cut needs them.
func (ts *Topics) keepFrozen(r *Record, l *layout.Layout, shard int) {
	for _, topic := range ts.frozen {
		for tp, offset := range ts.loaded.OffsetsIn(topicname.Selection(topic)) {
			if !ts.plan.Matches(topic) || l.Reader(tp.Topic, tp.Partition) != shard {
				continue
			}
			r.Offsets[tp.String()], r.TopicIDs[topic] = offset, ts.loaded.TopicIDs[topic]
			if watermark, has := ts.loaded.Watermarks[tp.String()]; has {
				r.Watermarks[tp.String()] = watermark
			}
		}
	}
}
