package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
)

// ListPartitionReassignments (key 46) lists reassignments (KIP-455); there never are any.
func init() {
	register(spec{
		key:     46,
		levels:  []levelRange{{level: 1, min: 0, max: 0}},
		changes: []change{{0, "reassignments in progress; flexible"}},
	}, listPartitionReassignments)
}

func listPartitionReassignments(_ context.Context, c *call, req *kmsg.ListPartitionReassignmentsRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
	resp.Topics = []kmsg.ListPartitionReassignmentsResponseTopic{}
	if !c.allowedOnCluster(acl.Describe) {
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
	}
	return resp, nil
}
