package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/acl"
)

// DescribeProducers (key 61) lists a partition's producers and the open transactions that
// hold back its last stable offset (KIP-664).
func init() {
	register(spec{
		key:     61,
		levels:  []levelRange{{level: 1, min: 0, max: 0}},
		changes: []change{{0, "the producers that a partition remembers; flexible"}},
	}, describeProducers)
}

func describeProducers(_ context.Context, c *call, req *kmsg.DescribeProducersRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
	resp.Topics = []kmsg.DescribeProducersResponseTopic{}
	seen := map[topicPartition]bool{} // duplicates are described once
	for _, rt := range req.Topics {
		pt := kmsg.NewDescribeProducersResponseTopic()
		pt.Topic, pt.Partitions = rt.Topic, []kmsg.DescribeProducersResponseTopicPartition{}
		for _, index := range rt.Partitions {
			if id := (topicPartition{rt.Topic, index}); !seen[id] {
				seen[id] = true
				pt.Partitions = append(pt.Partitions, producersOf(c, rt.Topic, index))
			}
		}
		resp.Topics = append(resp.Topics, pt)
	}
	return resp, nil
}

func producersOf(c *call, topic string, index int32) kmsg.DescribeProducersResponseTopicPartition {
	pp := kmsg.NewDescribeProducersResponseTopicPartition()
	pp.Partition, pp.ActiveProducers = index, []kmsg.DescribeProducersResponseTopicPartitionActiveProducer{}
	if !topicname.Valid(topic) {
		pp.ErrorCode, pp.ErrorMessage = kerr.InvalidTopicException.Code, new("invalid topic name")
		return pp
	}
	if !c.allowed(acl.Read, acl.Topic, topic) {
		pp.ErrorCode, pp.ErrorMessage = kerr.TopicAuthorizationFailed.Code, new("reading the topic is not allowed")
		return pp
	}
	t, unknown := c.topic(false, [16]byte{}, topic)
	if unknown != nil {
		pp.ErrorCode = unknown.Code
		return pp
	}
	p, err := c.leader(t, index, noEpoch)
	if err != nil {
		pp.ErrorCode, pp.ErrorMessage = errorCode(err)
		return pp
	}
	for _, known := range p.Producers() {
		ap := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
		ap.ProducerID, ap.ProducerEpoch = known.ID, int32(known.Epoch)
		ap.LastSequence, ap.LastTimestamp = known.LastSequence, known.LastTimestampMs
		ap.CoordinatorEpoch, ap.CurrentTxnStartOffset = known.CoordinatorEpoch, known.TransactionStart
		pp.ActiveProducers = append(pp.ActiveProducers, ap)
	}
	return pp
}
