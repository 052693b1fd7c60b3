package committed

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"

	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/log/client"
)

// SpreadSpecs returns the settings of the shards topic and the exchange topic. They suffice for any number
// of shards, since there are never more than state partitions.
func SpreadSpecs(p *plan.Plan) []client.TopicSpec {
	most := int32(p.Graph.Options.StatePartitions)
	shards, exchange := SplitsSpec(p), TrimmedSpec(p.ExchangeTopic(), 2*most)
	shards.Name, shards.Partitions = p.ShardsTopic(), most
	exchange.Tuning["max.message.bytes"] = strconv.Itoa(1<<20 + 12) // Kafka's default, which a cluster may have lowered
	return []client.TopicSpec{shards, exchange}
}

// PrepareSpread creates the topics that a layout of several shards needs, and notes in it which they are and
// where it begins in them. No other layout may be running.
func (l *Log) PrepareSpread(ctx context.Context, next *layout.Layout) error {
	specs := SpreadSpecs(l.plan)
	if err := l.client.EnsureTopics(ctx, specs...); err != nil {
		return err
	}
	next.TopicIDs = map[string]string{}
	for _, spec := range specs {
		t, err := l.client.DescribeTopic(ctx, spec.Name)
		if err != nil {
			return err
		}
		if len(t.Partitions) < int(spec.Partitions) {
			return fmt.Errorf("topic %s has %d partitions but needs %d: delete it, and the pipeline creates it again", t.Name, len(t.Partitions), spec.Partitions)
		}
		next.TopicIDs[t.Name] = hex.EncodeToString(t.ID[:])
	}
	if err := errors.Join(l.checkCleanupPolicy(ctx, l.plan.ShardsTopic(), false), l.checkNoRetention(ctx, l.plan.ExchangeTopic())); err != nil {
		return err
	}
	all := partitionsOf(l.plan.ExchangeTopic(), 2*next.Shards)
	ends, err := l.client.ListOffsets(ctx, client.HighWatermark, all...)
	next.Exchange = make([]int64, len(all))
	for tp, end := range ends {
		next.Exchange[tp.Partition] = end
	}
	return err
}

// checkSpreadTopics fails if a topic is not the one that a running layout began with.
func (l *Log) checkSpreadTopics(ctx context.Context, of *layout.Layout) error {
	for topic, id := range of.TopicIDs {
		t, err := l.client.DescribeTopic(ctx, topic)
		if err != nil && !errors.Is(err, client.ErrUnknownTopic) {
			return err
		}
		if err != nil || id != hex.EncodeToString(t.ID[:]) && id != hex.EncodeToString(make([]byte, len(t.ID))) {
			return fmt.Errorf("%w: topic %s was deleted while the shards of pipeline %s used it; %s", client.ErrTopicRecreated, topic, l.plan.Graph.Name, startOver(l.plan))
		}
	}
	return nil
}
