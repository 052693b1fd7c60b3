package committed

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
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

// PrepareDistributed creates the topics that a layout of several shards needs. It stores their IDs in next, and the
// offsets at which next begins in the exchange topic. No other layout may be running.
func (l *Log) PrepareDistributed(ctx context.Context, next *layout.Layout) error {
	specs := DistributedSpecs(l.plan)
	next.TopicIDs = map[string]string{}
	for _, spec := range specs {
		t, err := l.ensureEnoughPartitions(ctx, spec)
		if err != nil {
			return err
		}
		next.TopicIDs[t.Name] = hex.EncodeToString(t.ID[:])
	}
	if err := cmp.Or(l.checkCleanupPolicy(ctx, l.plan.ShardsTopic(), false), l.checkNoRetention(ctx, l.plan.ExchangeTopic())); err != nil {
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

// ensureEnoughPartitions creates a topic unless it exists, and fails if it has too few partitions. A topic that someone
// else has created may have more partitions than spec.
func (l *Log) ensureEnoughPartitions(ctx context.Context, spec client.TopicSpec) (*client.Topic, error) {
	switch has, err := l.Partitions(ctx, spec.Name); {
	case errors.Is(err, client.ErrUnknownTopic):
	case err != nil:
		return nil, err
	case has < int(spec.Partitions):
		return nil, fmt.Errorf("topic %s has %d partitions but needs %d: run `millrace topic delete %[1]s`, and the pipeline creates it again", spec.Name, has, spec.Partitions)
	default:
		spec.Partitions = int32(has)
	}
	if err := l.client.EnsureTopics(ctx, spec); err != nil {
		return nil, err
	}
	return l.client.DescribeTopic(ctx, spec.Name)
}
