package committed

import (
	"cmp"
	"context"
	"encoding/hex"
	"strconv"

	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
)

// DistributedSpecs returns the settings of the shards topic and the exchange topic. The topics have enough partitions for
// any layout, since there are never more shards than state partitions.
func DistributedSpecs(p *plan.Plan) []client.TopicSpec {
	most := int32(p.Graph.Options.StatePartitions)
	shards, exchange := SplitsSpec(p), TrimmedSpec(p.ExchangeTopic(), 2*most)
	shards.Name, shards.Partitions = p.ShardsTopic(), most
	exchange.Tuning["max.message.bytes"] = strconv.Itoa(1<<20 + 12) // Kafka's default, which a cluster may have lowered
	return []client.TopicSpec{shards, exchange}
}

// CreateDistributed creates and checks the topics that a layout of several shards needs, and stores their IDs in next.
func (l *Log) CreateDistributed(ctx context.Context, next *layout.Layout) error {
	next.TopicIDs = map[string]string{}
	for _, spec := range DistributedSpecs(l.plan) {
		if err := l.checkPartitions(ctx, spec); err != nil {
			return err
		}
		if err := l.client.EnsureTopics(ctx, spec); err != nil {
			return err
		}
		t, err := l.client.DescribeTopic(ctx, spec.Name)
		if err != nil {
			return err
		}
		next.TopicIDs[t.Name] = hex.EncodeToString(t.ID[:])
	}
	return cmp.Or(l.checkCleanupPolicy(ctx, l.plan.ShardsTopic(), false), l.checkKeepsRows(ctx, l.plan.ExchangeTopic()))
}

// PrepareDistributed is CreateDistributed, and also stores the offsets at which next begins in the exchange topic. No
// other layout may be running.
func (l *Log) PrepareDistributed(ctx context.Context, next *layout.Layout) error {
	if err := l.CreateDistributed(ctx, next); err != nil {
		return err
	}
	all := logrange.Partitions(l.plan.ExchangeTopic(), 2*next.Shards)
	ends, err := l.client.ListOffsets(ctx, client.HighWatermark, all...)
	next.Exchange = make([]int64, len(all))
	for tp, end := range ends {
		next.Exchange[tp.Partition] = end
	}
	return err
}
