package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
)

// ListPartitionReassignments (key 46) lists queued and running reassignments (KIP-455).
func init() {
	register(spec{
		key:     46,
		levels:  []levelRange{{level: 1, min: 0, max: 0}},
		changes: []change{{0, "reassignments in progress; flexible"}},
	}, listPartitionReassignments)
}

func listPartitionReassignments(ctx context.Context, c *call, req *kmsg.ListPartitionReassignmentsRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
	resp.Topics = []kmsg.ListPartitionReassignmentsResponseTopic{}
	if !c.allowedOnCluster(acl.Describe) {
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		return resp, nil
	}
	ctx, cancel := withTimeout(ctx, req.TimeoutMillis)
	defer cancel()
	// A stale image would report a move that another node has just accepted as finished.
	if err := c.opts.Meta.Barrier(ctx); err != nil {
		resp.ErrorCode, resp.ErrorMessage = errorCode(err)
		return resp, nil
	}
	im := c.image()
	if req.Topics == nil {
		for t := range im.Topics() {
			addReassignments(resp, t, indexesOf(t))
		}
	}
	for _, rt := range req.Topics {
		if t := im.TopicByName(rt.Topic); t != nil {
			addReassignments(resp, t, rt.Partitions)
		}
	}
	return resp, nil
}

// addReassignments lists those of a topic's partitions that exist and are being moved.
func addReassignments(resp *kmsg.ListPartitionReassignmentsResponse, t *meta.Topic, indexes []int32) {
	lt := kmsg.ListPartitionReassignmentsResponseTopic{Topic: t.Name}
	for _, index := range indexes {
		if index >= 0 && int(index) < len(t.Partitions) && t.Partitions[index].Target != nil {
			lp := kmsg.ListPartitionReassignmentsResponseTopicPartition{Partition: index}
			lp.Replicas, lp.AddingReplicas, lp.RemovingReplicas = t.Partitions[index].Reassignment()
			lt.Partitions = append(lt.Partitions, lp)
		}
	}
	if len(lt.Partitions) > 0 {
		resp.Topics = append(resp.Topics, lt)
	}
}
