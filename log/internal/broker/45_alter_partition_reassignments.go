package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
)

// AlterPartitionReassignments (key 45) asks to move partitions between nodes (KIP-455).
func init() {
	register(spec{
		key:    45,
		levels: []levelRange{{level: 1, min: 0, max: 1}},
		changes: []change{
			{0, "the replicas that partitions are to have, null to stop moving; flexible"},
			{1, "the caller may forbid another number of replicas (KIP-860)"},
		},
		deviations: []string{"A node copies four partitions at a time. Other moves wait: they are listed as in progress, but Metadata does not show their new replicas yet. " +
			"At the end of a move the first replica leads. The throttled rates apply to every replica that is catching up, whatever `*.replication.throttled.replicas` lists."},
	}, alterPartitionReassignments)
}

func alterPartitionReassignments(ctx context.Context, c *call, req *kmsg.AlterPartitionAssignmentsRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
	resp.AllowReplicationFactorChange = req.Version == 0 || req.AllowReplicationFactorChange
	if !c.allowedOnCluster(acl.Alter) {
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		return resp, nil
	}
	ctx, cancel := withTimeout(ctx, req.TimeoutMillis)
	defer cancel()
	batch, err := reassign(ctx, c, req.Topics, !resp.AllowReplicationFactorChange)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = errorCode(err)
		return resp, nil
	}
	for _, rt := range req.Topics {
		at := kmsg.AlterPartitionAssignmentsResponseTopic{Topic: rt.Topic}
		for _, rp := range rt.Partitions {
			ap := kmsg.AlterPartitionAssignmentsResponseTopicPartition{Partition: rp.Partition}
			ap.ErrorCode, ap.ErrorMessage = errorCode(batch.next())
			at.Partitions = append(at.Partitions, ap)
		}
		resp.Topics = append(resp.Topics, at)
	}
	return resp, nil
}

func reassign(ctx context.Context, c *call, topics []kmsg.AlterPartitionAssignmentsRequestTopic, keepFactor bool) (*partitionBatch, error) {
	if err := c.opts.Meta.Barrier(ctx); err != nil {
		return nil, err
	}
	im := c.image()
	batch := new(partitionBatch)
	req := meta.Reassign{KeepFactor: keepFactor}
	for _, rt := range topics {
		for _, rp := range rt.Partitions {
			if rp.Replicas != nil && len(rp.Replicas) == 0 { // only null cancels
				batch.refuse(meta.Errorf(kerr.InvalidReplicaAssignment, "a partition needs a replica"))
			} else if ref, ok := batch.add(im, rt.Topic, rp.Partition); ok {
				req.Moves = append(req.Moves, meta.Move{Partition: ref, Target: rp.Replicas})
			}
		}
	}
	return batch, batch.send(ctx, c, req)
}
