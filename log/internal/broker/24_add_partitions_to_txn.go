package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
)

// AddPartitionsToTxn (key 24) adds partitions to a transaction of version 1.
func init() {
	register(spec{
		key:     24,
		clients: 3,
		levels:  []levelRange{{level: 1, min: 0, max: 5}},
		changes: []change{
			{0, "partitions of one transaction"},
			{1, "throttle time"},
			{2, "PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH"},
			{3, "flexible"},
			{4, "batched transactions and verify-only, for brokers; needs CLUSTER_ACTION (KIP-890)"},
			{5, "clients that know TRANSACTION_ABORTABLE"},
		},
		deviations: []string{"Nodes verify partitions and write markers with messages of their own, on the node listener only. WriteTxnMarkers (27) is not served."},
	}, addPartitionsToTxn)
}

func addPartitionsToTxn(ctx context.Context, c *call, req *kmsg.AddPartitionsToTxnRequest) (kmsg.Response, error) {
	if req.Version >= 4 {
		if c.allowedOnCluster(acl.ClusterAction) {
			return c.transactions(ctx, req)
		}
		resp := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		resp.Transactions = []kmsg.AddPartitionsToTxnResponseTransaction{}
		return resp, nil
	}
	if !c.allowed(acl.Write, acl.TransactionalID, req.TransactionalID) {
		return failPartitions(req, func(string, int32) *kerr.Error { return kerr.TransactionalIDAuthorizationFailed }), nil
	}
	for _, t := range req.Topics {
		awaitTopic(c, false, [16]byte{}, t.Topic)
	}
	im, denied := c.image(), map[string]*kerr.Error{}
	_, forbidden := splitAuthorized(c, acl.Write, req.Topics, func(t kmsg.AddPartitionsToTxnRequestTopic) (string, bool) { return t.Topic, true })
	for _, t := range forbidden {
		denied[t.Topic] = kerr.TopicAuthorizationFailed
	}
	for _, rt := range req.Topics {
		switch t := im.TopicByName(rt.Topic); {
		case t == nil || denied[rt.Topic] != nil:
		case t.Internal: // clients never write to these
			denied[rt.Topic] = kerr.TopicAuthorizationFailed
		case c.hides(t):
			denied[rt.Topic] = kerr.UnknownTopicOrPartition
		case t.Importing(): // the transaction's marker would take an offset of the source
			denied[rt.Topic] = kerr.PolicyViolation
		}
	}
	if len(denied) == 0 {
		return c.transactions(ctx, req)
	}
	// One denied topic fails the request; the others get OPERATION_NOT_ATTEMPTED.
	return failPartitions(req, func(topic string, partition int32) *kerr.Error {
		t := im.TopicByName(topic)
		switch {
		case denied[topic] != nil:
			return denied[topic]
		case t == nil || partition < 0 || int(partition) >= len(t.Partitions):
			return kerr.UnknownTopicOrPartition
		}
		return kerr.OperationNotAttempted
	}), nil
}

// failPartitions answers with an error for every partition.
func failPartitions(req *kmsg.AddPartitionsToTxnRequest, reason func(topic string, partition int32) *kerr.Error) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	resp.Topics = []kmsg.AddPartitionsToTxnResponseTopic{}
	for _, t := range req.Topics {
		rt := kmsg.NewAddPartitionsToTxnResponseTopic()
		rt.Topic, rt.Partitions = t.Topic, []kmsg.AddPartitionsToTxnResponseTopicPartition{}
		for _, p := range t.Partitions {
			rp := kmsg.NewAddPartitionsToTxnResponseTopicPartition()
			rp.Partition, rp.ErrorCode = p, reason(t.Topic, p).Code
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}
