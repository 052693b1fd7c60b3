package admincmd

import (
	"testing"

	"github.com/millrace/millrace/internal/placement"
	"github.com/millrace/millrace/log/client"
)

// A rebalance that had moved everything ended with status 1, because an application had deleted a topic meanwhile.
func TestDeletedTopicDoesNotFailAMove(t *testing.T) {
	targets := map[client.TopicPartition][]int32{{Topic: "kept"}: {2}, {Topic: "deleted"}: {2}}
	all := []placement.Partition{{Topic: "kept", Replicas: []int32{2}}, {Topic: "unplanned", Replicas: []int32{1}}}
	if arrived, err := arrivals(all, targets); err != nil || len(arrived) != 1 {
		t.Errorf("arrived: %v, %v", arrived, err)
	}
	all[0].Replicas = []int32{1}
	if _, err := arrivals(all, targets); err == nil {
		t.Error("a canceled move counts as done")
	}
}
