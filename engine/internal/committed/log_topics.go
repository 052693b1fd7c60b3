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

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/forwardtopic"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/log/client"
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

// SplitsSpec returns the settings of the splits topic. docs/guide/kafka.md repeats them.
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
		Configs: map[string]string{"cleanup.policy": "compact", retentionConfig: milliseconds(tombstoneRetention)},
		Tuning:  map[string]string{"segment.bytes": strconv.Itoa(changelogSegmentBytes), segmentAgeConfig: milliseconds(changelogSegmentAge)},
	}
}

// TrimmedSpec returns the settings of an internal topic whose records stay until the pipeline deletes
// them. Only whole segments leave the disk.
func TrimmedSpec(name string, partitions int32) client.TopicSpec {
	return client.TopicSpec{
		Name: name, Partitions: partitions,
		Configs: map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"},
		Tuning:  map[string]string{"segment.bytes": strconv.Itoa(changelogSegmentBytes)},
	}
}

// lateBatchBytes is max.message.bytes of the topic of late rows. An error row has its record twice, once in base64.
const lateBatchBytes = 8 << 20

// LateSpec returns the settings of the topic of late rows, which never expire.
func LateSpec(p *plan.Plan) client.TopicSpec {
	spec := TrimmedSpec(p.LateTopic(), 1)
	spec.Tuning["max.message.bytes"] = strconv.Itoa(lateBatchBytes)
	return spec
}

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
	if err != nil || !strings.Contains(policy, "delete") || configs["retention.ms"] == "-1" && configs["retention.bytes"] == "-1" {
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

// EnsureTopics creates missing source, sink and internal topics. If again is set, it leaves out the topics of sources:
// they were deleted while the pipeline ran, and an empty topic would block their restore from a backup.
func (l *Log) EnsureTopics(ctx context.Context, again bool) error {
	specs := []client.TopicSpec{SplitsSpec(l.plan)}
	retention, err := l.sinkRetention(ctx)
	if err != nil {
		return fmt.Errorf("create the pipeline's topics: %w", err)
	}
	for _, t := range l.plan.Topics() {
		spec := client.TopicSpec{Name: t.Name}
		if t.Table && t.Writes {
			spec.Tuning = connector.TableTopicConfigs()
		} else if t.Table { // a source may need the table's history
			spec.Tuning = map[string]string{"cleanup.policy": "compact"}
		} else if sources := l.plan.ForwardedTo(t.Name); sources != nil {
			if spec, err = forwardtopic.Spec(ctx, l.client, t.Name, sources); err != nil {
				return fmt.Errorf("create the pipeline's topics: %w", err)
			}
		} else if ms, longer := retention[t.Name]; longer {
			spec.Tuning = map[string]string{"retention.ms": strconv.FormatInt(ms, 10)}
		}
		if !t.Own && !(again && t.Reads) {
			specs = append(specs, spec)
		}
	}
	if len(l.plan.Stages) > 0 {
		specs = append(specs, ChangelogSpec(l.plan))
	}
	for _, n := range l.plan.Intakes() {
		specs = append(specs, intakeSpec(l.plan.SourceTopic(n)))
	}
	if l.plan.HasArrivalsTopic() {
		spec, err := l.arrivalsSpec(ctx)
		if err != nil {
			return fmt.Errorf("create the pipeline's topics: %w", err)
		}
		specs = append(specs, spec)
	}
	var absent []*dsl.Node
	if !again {
		absent = l.absentSources(ctx)
	}
	if err := l.client.EnsureTopics(ctx, specs...); err != nil {
		return fmt.Errorf("create the pipeline's topics: %w", err)
	}
	for _, n := range absent {
		l.logger.Warn("created the missing topic of a source; check its name", "source", n.Name, "topic", connectors.LogTopic(n.Source))
	}
	if len(l.plan.Stages) > 0 {
		l.limitSegmentAge(ctx)
	}
	l.WarnOfSinkTopics(ctx)
	return nil
}

// WarnOfSinkTopics warns once of each sink whose topic deletes records that are still needed.
func (l *Log) WarnOfSinkTopics(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, LookUpTimeout)
	defer cancel()
	for _, w := range outputs.CheckTopics(ctx, l.client, l.plan.Graph) {
		if !l.replacesFinalResults(ctx, w.Sink) && l.seen.add(w.String()) {
			l.logger.Warn(w.String())
		}
	}
}

// replacesFinalResults reports whether corrected windows are to replace a stream in a sink's topic, which turns on compaction.
func (l *Log) replacesFinalResults(ctx context.Context, sink *dsl.Node) bool {
	if !sink.TakesCorrections {
		return false
	}
	last, err := outputs.Read(ctx, l.client.Cluster(), l.plan.Graph.Name)
	return err == nil && slices.ContainsFunc(last.Sinks, func(s outputs.Sink) bool { return s.Topic == sink.Sink.Topic && !s.Table })
}

// defaultRetention is Kafka's log.retention.ms.
const defaultRetention = 7 * 24 * time.Hour

// sinkRetention returns retention.ms for the missing topics of sinks that need more than the brokers' default.
func (l *Log) sinkRetention(ctx context.Context) (map[string]int64, error) {
	wanted := map[string]int64{}
	for _, n := range l.plan.Graph.Nodes {
		if n.Kind != dsl.Sink || n.Sink.Topic == "" || n.Table != nil {
			continue
		}
		if ms := outputs.RetentionMs(l.plan.Graph, n); ms > wanted[n.Sink.Topic] {
			if _, err := l.client.DescribeTopic(ctx, n.Sink.Topic); errors.Is(err, client.ErrUnknownTopic) {
				wanted[n.Sink.Topic] = ms
			}
		}
	}
	if len(wanted) == 0 {
		return nil, nil
	}
	// The splits topic inherits the default, and shows it without any right on the cluster.
	if err := l.client.EnsureTopics(ctx, SplitsSpec(l.plan)); err != nil {
		return nil, err
	}
	configs, err := l.client.TopicConfigs(ctx, l.plan.SplitsTopic())
	if err != nil && !errors.Is(err, client.ErrNotAuthorized) {
		return nil, err
	}
	inherited, err := strconv.ParseInt(configs["retention.ms"], 10, 64)
	if err != nil {
		inherited = defaultRetention.Milliseconds()
	}
	maps.DeleteFunc(wanted, func(_ string, ms int64) bool { return inherited < 0 || inherited >= ms })
	return wanted, nil
}

// absentSources returns the sources whose topics do not exist, which suggests a misspelt name.
func (l *Log) absentSources(ctx context.Context) []*dsl.Node {
	var absent []*dsl.Node
	for _, n := range l.plan.Graph.Nodes {
		if n.Kind != dsl.Source || connectors.LogTopic(n.Source) == "" {
			continue
		}
		if _, err := l.client.DescribeTopic(ctx, connectors.LogTopic(n.Source)); errors.Is(err, client.ErrUnknownTopic) {
			absent = append(absent, n)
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
	if ms, err := strconv.ParseInt(configs[retentionConfig], 10, 64); err == nil {
		retention = min(time.Duration(ms), math.MaxInt64/time.Millisecond) * time.Millisecond
	}
	if retention < shortRetention && !l.readOnly {
		l.logger.Warn("the changelog's tombstone retention is too short: if a restart takes longer to read it, closed windows come back; set the topic's "+retentionConfig+" to a day (86400000)",
			"topic", topic, "retention", retention)
	}
	return retention, err
}

// loadUnusedTopics finds the outboxes, intakes and changelog that the pipeline has had, and that its present version lacks.
func (c *Epoch) loadUnusedTopics(last *Record) {
	had, has := slices.Clone(last.UnusedTopics), map[string]bool{}
	for as := range last.Outboxes {
		had = append(had, c.plan.OutboxTopic(as))
	}
	for _, as := range last.Intakes {
		had = append(had, c.plan.IntakeTopic(as))
	}
	for _, n := range c.plan.Outboxes() {
		has[c.plan.OutboxTopic(c.StableName(n))] = true
	}
	for _, as := range c.intakeNames() {
		has[c.plan.IntakeTopic(as)] = true
	}
	if len(last.Names.Owners(dsl.Operator))+len(last.Dropped) > 0 {
		had = append(had, c.plan.ChangelogTopic())
	}
	has[c.plan.ChangelogTopic()] = len(c.plan.Stages) > 0
	slices.Sort(had)
	c.unusedTopics = slices.DeleteFunc(slices.Compact(had), func(topic string) bool { return has[topic] })
}
