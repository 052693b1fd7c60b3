package engine

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/log/client"
)

// Compaction skips the active segment. With Kafka's default of 1 GiB, the splits topic, which
// grows with every epoch and is read in full at startup, would reach that size uncompacted. A
// size limit suffices: a quiet pipeline needs no segment.ms.
const (
	splitsSegmentBytes    = 50 << 20 // the least that Confluent Cloud accepts
	changelogSegmentBytes = 64 << 20 // there may be hundreds of partitions with a lot of state
)

// splitsTombstones is delete.retention.ms of the splits topic. Compaction keeps the commit
// marker of every epoch that long: at a hundred epochs a second a day of them is 700 MB.
// Readers need far less than an hour from the topic's start to its end.
const splitsTombstones = time.Hour

// splitsDirtyRatio is low enough to compact every closed segment despite an hour of markers.
const splitsDirtyRatio = "0.1"

// splitsSpec returns the settings of the splits topic. docs/guide/kafka.md repeats them.
func (p *plan) splitsSpec() client.TopicSpec {
	return client.TopicSpec{
		Name: p.splitsTopic(), Partitions: 1,
		Configs: map[string]string{"cleanup.policy": "compact"},
		Tuning: map[string]string{
			"segment.bytes": strconv.Itoa(splitsSegmentBytes), "min.cleanable.dirty.ratio": splitsDirtyRatio,
			retentionConfig: milliseconds(splitsTombstones),
		},
	}
}

// changelogSpec returns the settings of the changelog topic.
func (p *plan) changelogSpec() client.TopicSpec {
	return client.TopicSpec{
		Name: p.changelogTopic(), Partitions: int32(p.graph.Options.StatePartitions),
		Configs: map[string]string{"cleanup.policy": "compact", retentionConfig: milliseconds(tombstoneRetention)},
		Tuning:  map[string]string{"segment.bytes": strconv.Itoa(changelogSegmentBytes)},
	}
}

func milliseconds(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// checkCleanupPolicy finds an internal topic whose records expire, as with a cluster's defaults. It
// refuses a new pipeline. One that has run only gets a warning, and stops once records are missing.
func (j *job) checkCleanupPolicy(ctx context.Context, topic string, hasRun bool) error {
	configs, err := j.client.TopicConfigs(ctx, topic)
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
	if _, warned := j.warnedTopics.LoadOrStore(topic, true); !warned {
		j.logger.Warn(err.Error())
	}
	return nil
}
