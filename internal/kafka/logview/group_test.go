package logview

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Broker makes f a client.Cluster.
func (f requestFunc) Broker(int32) kmsg.Requestor { return f }

// On a new Kafka cluster, the first group seek failed with COORDINATOR_NOT_AVAILABLE.
func TestMembersWaitsForACoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts := 0
		v := View{cluster: requestFunc(func(context.Context, kmsg.Request) (kmsg.Response, error) {
			if attempts++; attempts < 3 {
				return nil, kerr.CoordinatorNotAvailable
			}
			return &kmsg.DescribeGroupsResponse{Groups: []kmsg.DescribeGroupsResponseGroup{{State: "Empty"}}}, nil
		})}
		if g, err := v.members(t.Context(), "g"); err != nil || g.State != "Empty" {
			t.Errorf("%+v, %v", g, err)
		}
	})
}
