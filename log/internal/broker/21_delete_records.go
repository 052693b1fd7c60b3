package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
)

// DeleteRecords (key 21) advances the log start offset. Kafka Streams and our engine trim
// their repartition topics with it.
func init() {
	register(spec{
		key:    21,
		levels: []levelRange{{level: 1, min: 0, max: 2}},
		changes: []change{
			{0, "delete what is before an offset; -1 means everything committed"},
			{1, "throttle time is applied by the client"},
			{2, "flexible"},
		},
	}, deleteRecords)
}

func deleteRecords(ctx context.Context, c *call, req *kmsg.DeleteRecordsRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.DeleteRecordsResponse)
	resp.Topics = []kmsg.DeleteRecordsResponseTopic{}
	var deletions []deletion
	tiered, cancel := context.WithTimeout(ctx, tierTimeout)
	defer cancel()
	for _, rt := range req.Topics {
		pt := kmsg.NewDeleteRecordsResponseTopic()
		pt.Topic = rt.Topic
		pt.Partitions = make([]kmsg.DeleteRecordsResponseTopicPartition, len(rt.Partitions))
		t, unknown := c.authorizedTopic(acl.Delete, false, [16]byte{}, rt.Topic)
		for i, rp := range rt.Partitions {
			d := deletion{result: &pt.Partitions[i], err: unknown}
			d.result.Partition = rp.Partition
			if unknown == nil {
				d.leader, d.err = deletableLeader(c, t, rp.Partition)
			}
			if d.err == nil {
				d.result.LowWatermark, d.err = d.leader.DeleteRecords(tiered, rp.Offset)
			}
			deletions = append(deletions, d)
		}
		resp.Topics = append(resp.Topics, pt)
	}
	// Wait for the followers, or a fail-over could bring the records back.
	ctx, cancel = context.WithTimeout(ctx, time.Duration(req.TimeoutMillis)*time.Millisecond)
	defer cancel()
	for _, d := range deletions {
		if d.err == nil {
			d.err = d.leader.WaitDeleted(ctx, d.result.LowWatermark)
		}
		if d.err != nil {
			d.result.LowWatermark = -1
			d.result.ErrorCode, _ = errorCode(d.err)
		}
	}
	return resp, nil
}

// deletion is one partition of a DeleteRecords request.
type deletion struct {
	leader *replica.Partition
	result *kmsg.DeleteRecordsResponseTopicPartition
	err    error
}

// deletableLeader returns a partition led here whose records clients may delete.
func deletableLeader(c *call, t *meta.Topic, index int32) (*replica.Partition, error) {
	if t.Internal {
		return nil, kerr.InvalidTopicException
	}
	p, err := c.leader(t, index, noEpoch)
	switch {
	case t.Importing() && !c.allowedOnCluster(acl.ClusterAction):
		return nil, errMayNotImport
	case err == nil && !t.Cleans("delete") && !t.Importing():
		return nil, kerr.PolicyViolation
	}
	return p, err
}
