package logrange

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
)

// EpochEnd returns the last leader epoch of a partition's log that is not after epoch, and the offset at which it ends.
// It makes one attempt.
func EpochEnd(ctx context.Context, cluster client.Cluster, t *client.Topic, partition, epoch int32) (found int32, end int64, err error) {
	p := t.Partitions[partition]
	if p.Leader < 0 {
		return 0, 0, kerr.LeaderNotAvailable
	}
	asked := []kmsg.OffsetForLeaderEpochRequestTopicPartition{{Partition: partition, CurrentLeaderEpoch: p.LeaderEpoch, LeaderEpoch: epoch}}
	req := &kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: t.Name, Partitions: asked}}}
	resp, err := req.RequestWith(ctx, cluster.Broker(p.Leader))
	if err != nil {
		return 0, 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, 0, kerr.UnknownTopicOrPartition
	}
	got := resp.Topics[0].Partitions[0]
	if got.ErrorCode == 0 && got.EndOffset < 0 {
		return 0, 0, kerr.OffsetNotAvailable
	}
	return got.LeaderEpoch, got.EndOffset, kerr.ErrorForCode(got.ErrorCode)
}
