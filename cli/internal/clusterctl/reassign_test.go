package clusterctl

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// cannedBroker gives the same response to every request.
type cannedBroker struct{ resp kmsg.Response }

func (b cannedBroker) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	return b.resp, nil
}

// A rebalance failed if a topic was deleted while the operator read the plan.
func TestReassignSkipsDeletedTopics(t *testing.T) {
	for refusal, fails := range map[*kerr.Error]bool{kerr.UnknownTopicOrPartition: false, kerr.UnknownTopicID: false, kerr.InvalidReplicaAssignment: true} {
		resp := &kmsg.AlterPartitionAssignmentsResponse{Topics: []kmsg.AlterPartitionAssignmentsResponseTopic{
			{Topic: "a", Partitions: []kmsg.AlterPartitionAssignmentsResponseTopicPartition{{}}},
			{Topic: "b", Partitions: []kmsg.AlterPartitionAssignmentsResponseTopicPartition{{ErrorCode: refusal.Code}}},
		}}
		c := Client{brokers: []kmsg.Requestor{cannedBroker{resp}}}
		if accepted, err := c.Reassign(t.Context(), nil); accepted != 1 || (err != nil) != fails {
			t.Errorf("%s: %d accepted, error %v", refusal.Message, accepted, err)
		}
	}
}
