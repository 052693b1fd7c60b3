package logrange

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
)

// batchesWaitMs gives a leader time to read from its tier.
const batchesWaitMs = 2000

// FetchBatches returns the batches at an offset. A Fetcher would leave out transaction markers, which would then
// look like gaps.
func FetchBatches(ctx context.Context, c *client.Client, t *client.Topic, partition int32, offset int64, maxBytes int32) ([]byte, error) {
	at := kmsg.NewFetchRequestTopicPartition()
	at.Partition = partition
	at.FetchOffset = offset
	at.PartitionMaxBytes = maxBytes
	req := kmsg.NewPtrFetchRequest()
	client.ReadUncommitted.Apply(&req.IsolationLevel, &req.UnknownTags) // aborted batches would look like gaps too
	req.ReplicaID = -1
	req.SessionEpoch = -1
	req.MaxBytes = at.PartitionMaxBytes
	req.MinBytes, req.MaxWaitMillis = 1, batchesWaitMs
	req.Topics = []kmsg.FetchRequestTopic{{Topic: t.Name, TopicID: t.ID, Partitions: []kmsg.FetchRequestTopicPartition{at}}}
	resp, err := req.RequestWith(ctx, c.Cluster().Broker(t.Partitions[partition].Leader))
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errors.New("the response lacks the partition"))
	}
	got := resp.Topics[0].Partitions[0]
	return got.RecordBatches, kerr.ErrorForCode(got.ErrorCode)
}
