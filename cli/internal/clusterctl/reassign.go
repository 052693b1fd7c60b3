package clusterctl

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/placement"
)

// Reassignment is a partition that is moving, or queued for it (KIP-455).
type Reassignment struct {
	client.TopicPartition
	Adding, Removing []int32
}

// Reassignments lists the reassignments in progress.
func (c *Client) Reassignments(ctx context.Context) ([]Reassignment, error) {
	resp, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	var all []Reassignment
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			all = append(all, Reassignment{client.TopicPartition{Topic: t.Topic, Partition: p.Partition}, p.AddingReplicas, p.RemovingReplicas})
		}
	}
	return all, responseError(resp.ErrorCode, resp.ErrorMessage)
}

// Reassign hands moves to the controller, which carries them out whether or not the client
// stays. A move without a target cancels the partition's reassignment, unless that has finished.
// Reassign returns how many moves were accepted, also with an error.
func (c *Client) Reassign(ctx context.Context, moves []placement.Move) (accepted int, err error) {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = changeTimeoutMs
	positions := map[string]int{}
	for _, m := range moves {
		i, ok := positions[m.Partition.Topic]
		if !ok {
			i = len(req.Topics)
			positions[m.Partition.Topic] = i
			req.Topics = append(req.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{Topic: m.Partition.Topic})
		}
		req.Topics[i].Partitions = append(req.Topics[i].Partitions,
			kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: m.Partition.Index, Replicas: m.Target})
	}
	resp, err := req.RequestWith(ctx, c.brokers[c.current])
	if err != nil {
		return 0, err
	}
	var failed failures
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			switch p.ErrorCode {
			case 0:
				accepted++
			case kerr.NoReassignmentInProgress.Code:
			case kerr.UnknownTopicOrPartition.Code, kerr.UnknownTopicID.Code: // deleted since the plan
			default:
				failed.add(t.Topic, p.Partition, responseError(p.ErrorCode, p.ErrorMessage))
			}
		}
	}
	return accepted, cmp.Or(responseError(resp.ErrorCode, resp.ErrorMessage), failed.err())
}
