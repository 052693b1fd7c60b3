package committed

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/newtopic"
)

// A table can replace a stream in a sink's topic. No tombstone deletes a record without a key, and retention would delete
// the table's rows. So the refresh first deletes the stream's records, and turns on compaction.

// MayReplaceStream reports whether the ACLs allow ReplaceStream. A preview can have another user than the run, so it
// assumes that they do.
func (l *Log) MayReplaceStream(ctx context.Context, topic string) (bool, error) {
	const needed = client.DeleteOperation | client.Operations(1<<kmsg.ACLOperationAlterConfigs)
	if l.readOnly {
		return true, nil
	}
	rights, err := l.client.TopicRights(ctx, topic)
	return rights[topic].Allowed&needed == needed, err
}

// ReplaceStream deletes all records of a topic, and gives it the settings of a table's topic. It leaves a topic that is
// only compacted, since all its records have keys.
func (l *Log) ReplaceStream(ctx context.Context, topic string) error {
	configs, err := l.client.TopicConfigs(ctx, topic)
	if err != nil || !strings.Contains(configs["cleanup.policy"], "delete") {
		return err
	}
	n, err := l.Partitions(ctx, topic)
	if err != nil {
		return err
	}
	ends, err := l.client.ListOffsets(ctx, client.HighWatermark, logrange.Partitions(topic, n)...)
	if err != nil {
		return err
	}
	for tp, end := range ends {
		if err := l.client.DeleteRecords(ctx, tp, end); err != nil {
			return err
		}
	}
	for name, value := range newtopic.TableConfigs() {
		// A cluster can refuse the other settings, which only save space.
		if err := l.setTopicConfig(ctx, topic, name, value); err != nil && name == "cleanup.policy" {
			return fmt.Errorf("turn on compaction for topic %s: %w", topic, err)
		}
	}
	return nil
}
