package committed

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/newtopic"
	"github.com/millrace/millrace/internal/query/outputs"
)

// Compaction skips the active segment. With Kafka's default of 1 GiB, the splits topic, which
// grows with every epoch and is read in full at startup, would reach that size uncompacted.
const (
	splitsSegmentBytes    = 50 << 20 // the least that Confluent Cloud accepts
	changelogSegmentBytes = 64 << 20 // there may be hundreds of partitions with a lot of state
)

// changelogSegmentAge is segment.ms of the changelog and the splits topic. Small state would take weeks to fill the active segments
// of all partitions, which a worker with an empty disk reads in full. It is the least that Confluent Cloud accepts.
const changelogSegmentAge = 4 * time.Hour

// splitsTombstones is delete.retention.ms of the splits topic. Compaction keeps the commit marker of every epoch for that
// long, and at a hundred epochs a second, a day of markers is 700 MB. Readers need far less than an hour from the topic's
// start to its end.
const splitsTombstones = time.Hour

// splitsDirtyRatio is low enough to compact every closed segment despite an hour of markers.
const splitsDirtyRatio = "0.1"

// SplitsSpec returns the settings of the splits topic.
func SplitsSpec(p *plan.Plan) client.TopicSpec {
	return client.TopicSpec{
		Name: p.SplitsTopic(), Partitions: 1,
		Configs: map[string]string{"cleanup.policy": "compact"},
		Tuning: map[string]string{
			"segment.bytes": strconv.Itoa(splitsSegmentBytes), "min.cleanable.dirty.ratio": splitsDirtyRatio,
			retentionConfig: milliseconds(splitsTombstones), segmentAgeConfig: milliseconds(changelogSegmentAge),
		},
	}
}

// ChangelogSpec returns the settings of the changelog topic.
func ChangelogSpec(p *plan.Plan) client.TopicSpec {
	return client.TopicSpec{
		Name: p.ChangelogTopic(), Partitions: int32(p.Graph.Options.StatePartitions),
		Configs: map[string]string{"cleanup.policy": "compact"},
		Tuning: map[string]string{
			"segment.bytes": strconv.Itoa(changelogSegmentBytes), segmentAgeConfig: milliseconds(changelogSegmentAge),
			retentionConfig: milliseconds(tombstoneRetention), // Redpanda refuses it on a topic with Tiered Storage
		},
	}
}

// TrimmedSpec returns the settings of an internal topic whose records stay until the pipeline deletes
// them, or as long as the cluster allows. Only whole segments leave the disk.
func TrimmedSpec(name string, partitions int32) client.TopicSpec {
	return client.TopicSpec{
		Name: name, Partitions: partitions,
		Configs: map[string]string{"cleanup.policy": "delete"},
		Tuning: map[string]string{
			"retention.ms": "-1", "retention.bytes": "-1",
			"segment.bytes": strconv.Itoa(changelogSegmentBytes), "max.message.bytes": strconv.Itoa(newtopic.MaxBatchBytes),
		},
	}
}

// LateSpec returns the settings of the topic of late rows, which never expire.
func LateSpec(p *plan.Plan) client.TopicSpec { return TrimmedSpec(p.LateTopic(), 1) }

func milliseconds(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// checkCleanupPolicy checks that retention does not delete the records of an internal topic, as it would with a cluster's
// defaults. If it does, a new pipeline gets an error. A pipeline that has run before only gets a warning, and stops once
// records are missing.
func (l *Log) checkCleanupPolicy(ctx context.Context, topic string, hasRun bool) error {
	configs, err := l.client.TopicConfigs(ctx, topic)
	if errors.Is(err, client.ErrNotAuthorized) {
		return nil
	}
	policy := configs["cleanup.policy"]
	if err != nil || !client.Expires(configs) {
		return err
	}
	err = fmt.Errorf("topic %s has cleanup.policy=%s, so retention would delete the pipeline's state or positions: run `millrace config set topic/%[1]s cleanup.policy=compact`", topic, policy)
	if !hasRun {
		return err
	}
	if l.seen.add(topic) {
		l.logger.Warn(err.Error())
	}
	return nil
}

// CheckOwnTopic fails if a start would refuse the partitions or the settings of an existing internal topic.
func (l *Log) CheckOwnTopic(ctx context.Context, spec client.TopicSpec) error {
	if err := l.checkPartitions(ctx, spec); err != nil {
		return err
	}
	if spec.Configs["cleanup.policy"] == "compact" {
		return l.checkCleanupPolicy(ctx, spec.Name, false)
	}
	return l.checkKeepsRows(ctx, spec.Name)
}

// checkPartitions fails if an existing internal topic has too few partitions. Further partitions stay unused, except in the
// changelog, where their number decides which partition has a key.
func (l *Log) checkPartitions(ctx context.Context, spec client.TopicSpec) error {
	switch has, err := l.Partitions(ctx, spec.Name); {
	case errors.Is(err, client.ErrUnknownTopic):
	case err != nil:
		return err
	case spec.Name == l.plan.ChangelogTopic() && has != int(spec.Partitions):
		return fmt.Errorf("topic %s has %d partitions, but %d are needed: set options.state_partitions to %[2]d, or delete the topic if the pipeline has never run", spec.Name, has, spec.Partitions)
	case has < int(spec.Partitions) && !strings.HasPrefix(spec.Name, l.plan.OutboxTopic("")): // an outbox grows
		return fmt.Errorf("topic %s has %d partitions but needs %d: run `millrace topic delete %[1]s`, and the pipeline creates it again", spec.Name, has, spec.Partitions)
	}
	return nil
}

// EnsureTopics creates missing source, sink and internal topics. If again is set, it leaves out the topics of sources:
// they were deleted while the pipeline ran, and an empty topic would block their restore from a backup.
func (l *Log) EnsureTopics(ctx context.Context, again bool) error {
	var absent map[string]*dsl.Node
	if !again {
		absent = l.absentTopics(ctx)
	}
	if err := l.createTopics(ctx, again); err != nil {
		return fmt.Errorf("create the pipeline's topics: %w", err)
	}
	for _, topic := range slices.Sorted(maps.Keys(absent)) {
		l.logger.Warn("created the missing topic of a source; check its name", "source", absent[topic].Name, "topic", topic)
	}
	if len(l.plan.Stages) > 0 {
		l.limitSegmentAge(ctx)
	}
	return l.CheckSinkTopics(ctx)
}

// createTopics begins with the topics that the pipeline reads, since the settings of others follow from theirs.
func (l *Log) createTopics(ctx context.Context, again bool) error {
	read := slices.DeleteFunc(l.plan.Topics(), func(t plan.Topic) bool { return t.Own || !t.Reads || again })
	specs, err := l.specsOf(ctx, read)
	if err == nil && len(specs) > 0 {
		err = l.client.EnsureTopics(ctx, specs...)
	}
	if err != nil {
		return err
	}
	if specs, err = l.specsOf(ctx, slices.DeleteFunc(l.plan.Topics(), func(t plan.Topic) bool { return t.Own || t.Reads })); err != nil {
		return err
	}
	own, err := l.ownSpecs(ctx)
	if err == nil && len(l.plan.Stages) > 0 {
		err = l.checkPartitions(ctx, ChangelogSpec(l.plan))
	}
	if err != nil {
		return err
	}
	return l.client.EnsureTopics(ctx, slices.Concat(own[:1], specs, own[1:])...)
}

// Specs returns the topics that EnsureTopics creates.
func (l *Log) Specs(ctx context.Context) ([]client.TopicSpec, error) {
	named, err := l.specsOf(ctx, slices.DeleteFunc(l.plan.Topics(), func(t plan.Topic) bool { return t.Own }))
	if err != nil {
		return nil, err
	}
	own, err := l.ownSpecs(ctx)
	return append(named, own...), err
}

// ownSpecs returns the internal topics that EnsureTopics creates. The first is the splits topic.
func (l *Log) ownSpecs(ctx context.Context) ([]client.TopicSpec, error) {
	specs := []client.TopicSpec{SplitsSpec(l.plan)}
	if len(l.plan.Stages) > 0 {
		specs = append(specs, ChangelogSpec(l.plan))
	}
	for _, n := range l.plan.Intakes() {
		specs = append(specs, TrimmedSpec(l.plan.IntakeOf(n), 1))
	}
	if !l.plan.HasArrivalsTopic() {
		return specs, nil
	}
	arrivals, err := l.arrivalsSpec(ctx)
	return append(specs, arrivals), err
}

func (l *Log) specsOf(ctx context.Context, topics []plan.Topic) (specs []client.TopicSpec, err error) {
	for _, t := range topics {
		spec, err := newtopic.Spec(ctx, l.client, t.Name, newtopic.Use{Table: t.Table, Writes: t.Writes, Forwards: l.plan.ForwardedTo(t.Name)})
		if err != nil {
			return nil, err
		}
		specs = append(specs, spec)
	}
	return specs, nil
}

// CheckSinkTopics fails if the topic of a sink would lose a table's rows. It warns once of each lesser finding.
func (l *Log) CheckSinkTopics(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, LookUpTimeout)
	defer cancel()
	for _, f := range outputs.CheckTopics(ctx, l.client, l.plan.Graph) {
		if f.Refuses {
			return errors.New(f.String())
		}
		if l.seen.add(f.String()) {
			l.logger.Warn(f.String())
		}
	}
	l.checkArrivalsRetention(ctx)
	return nil
}

// absentTopics returns the source of each named topic that does not exist, which suggests a misspelt name.
func (l *Log) absentTopics(ctx context.Context) map[string]*dsl.Node {
	absent := map[string]*dsl.Node{}
	for _, f := range l.plan.Sources {
		for _, topic := range connector.LogTopics(f.Head.Source).Names() {
			if _, err := l.client.DescribeTopic(ctx, topic); errors.Is(err, client.ErrUnknownTopic) {
				absent[topic] = f.Head
			}
		}
	}
	return absent
}

// tombstoneRetention is the delete.retention.ms of a changelog that the engine creates. A
// checkpoint too old for it is not used: missed tombstones would resurrect closed windows.
const tombstoneRetention = 24 * time.Hour

const (
	retentionConfig = "delete.retention.ms"
	// shortRetention is less than a restore of the whole changelog may take.
	shortRetention = 10 * time.Minute
)

// ReadRetention returns the changelog's delete.retention.ms, which may differ from the value that the engine has set.
func (l *Log) ReadRetention(ctx context.Context) (time.Duration, error) {
	retention, topic := tombstoneRetention, l.plan.ChangelogTopic()
	configs, err := l.client.TopicConfigs(ctx, topic)
	if errors.Is(err, client.ErrNotAuthorized) {
		if !l.readOnly {
			l.logger.Info("not authorized to read the changelog's configuration; assuming that tombstones are retained for a day", "topic", topic)
		}
		return retention, nil
	}
	if ms, err := strconv.ParseInt(configs[retentionConfig], 10, 64); err == nil && ms >= 0 { // Redpanda has -1 for no limit
		retention = min(time.Duration(ms), math.MaxInt64/time.Millisecond) * time.Millisecond
	}
	if retention < shortRetention && !l.readOnly {
		l.logger.Warn("the changelog's tombstone retention is too short: if a restart takes longer to read it, closed windows come back; set the topic's "+retentionConfig+" to a day (86400000)",
			"topic", topic, "retention", retention)
	}
	return retention, err
}
