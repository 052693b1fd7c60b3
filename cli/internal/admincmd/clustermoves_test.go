package admincmd

import (
	"context"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/placement"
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

// countedCluster has a number of partitions, of which the user sees some.
type countedCluster struct{ partitions, visible int }

func (c countedCluster) Status(context.Context) (*clusterapi.Status, error) {
	var s clusterapi.Status
	s.Replication.Partitions = c.partitions
	return &s, nil
}

func (c countedCluster) Partitions(context.Context) ([]placement.Partition, error) {
	return make([]placement.Partition, c.visible), nil
}

// A rebalance blamed the user's rights for a topic that was deleted after the status was read.
func TestDeletedTopicDoesNotFailAPlan(t *testing.T) {
	var before clusterapi.Status
	before.Replication.Partitions = 4
	if all, err := allPartitions(t.Context(), countedCluster{partitions: 2, visible: 2}, &before); err != nil || len(all) != 2 {
		t.Errorf("with a deleted topic: %v, %v", all, err)
	}
	_, err := allPartitions(t.Context(), countedCluster{partitions: 4, visible: 2}, &before)
	if err == nil || !strings.Contains(err.Error(), "sees 2 of 4") {
		t.Errorf("with a hidden topic: %v", err)
	}
}
