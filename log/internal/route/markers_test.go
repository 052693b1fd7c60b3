package route

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/txn"
)

// markOffsets begins to write a producer's markers to partitions of the offsets topic.
func (n *node) markOffsets(producerID int64, partitions ...int32) chan []error {
	m := txn.Markers{ProducerID: producerID, ProducerEpoch: 3, Stamp: txn.Stamp{CoordinatorEpoch: 4, End: 5}, Commit: true, Version: 2}
	for _, p := range partitions {
		m.Partitions = append(m.Partitions, txn.TopicPartition{Topic: topicname.ConsumerOffsets, Partition: p})
	}
	return begin(func() []error { return n.markers.WriteMarkers(n.t.Context(), m) })
}

func TestEachMarkerGetsItsOwnResult(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		for id, n := range c {
			n.mark = func(m coord.Marker) error {
				want := coord.Marker{Topic: topicname.ConsumerOffsets, Partition: m.Partition, ProducerID: 7, ProducerEpoch: 3, CoordinatorEpoch: 4, Commit: true, Version: 2}
				if m != want || 1+m.Partition%3 != id {
					t.Errorf("node %d writes %+v", id, m)
				}
				return map[int32]error{3: coord.ErrMarkerFenced, 4: coord.ErrMarkerFenced, 7: coord.ErrLoading}[m.Partition]
			}
			n.learn(elect(offsetsID, 6, -1))
		}
		c[3].learn(elect(offsetsID, 5, 3)) // the sender still addresses the old leader epoch
		got := <-c[1].markOffsets(7, 0, 1, 2, 3, 4, 5, 6, 7, 99)
		want := []error{nil, nil, nil, coord.ErrMarkerFenced, coord.ErrMarkerFenced,
			kerr.NotLeaderForPartition, kerr.LeaderNotAvailable, kerr.CoordinatorLoadInProgress, coord.ErrNoPartition}
		if !slices.Equal(got, want) {
			t.Errorf("got  %v\nwant %v", got, want)
		}
		if a, b := c[1].received(), c[2].received(); len(a) != 0 || len(b) != 1 {
			t.Errorf("the sender was sent %v, and the leader of three partitions %v", a, b)
		}
	})
}

func TestLeaderCatchesUpWithTheCoordinatorsMetadata(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		c[2].mark = func(coord.Marker) error { return nil }
		c[1].learn(elect(offsetsID, 0, 2))
		result := c[1].markOffsets(7, 0)
		c[2].learn(elect(offsetsID, 0, 2))
		if err := (<-result)[0]; err != nil {
			t.Error(err)
		}
	})
}

func TestBusyNodeGetsSharedRequestsAndHoldsUpNoOther(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		release := make(chan struct{})
		c[2].mark = func(coord.Marker) error { return nil }
		c[3].mark = func(m coord.Marker) error {
			<-release
			return []error{nil, coord.ErrMarkerFenced}[m.ProducerID%2]
		}
		var results []chan []error
		for id := range int64(maxMarkerRequests + 10) {
			results = append(results, c[1].markOffsets(id, 2))
		}
		if other := c[1].markOffsets(100, 1); len(other) == 0 || errors.Join(<-other...) != nil {
			t.Error("node 3 holds up a marker for node 2")
		}
		close(release)
		for id, result := range results {
			if err := (<-result)[0]; errors.Is(err, coord.ErrMarkerFenced) != (id%2 == 1) || id%2 == 0 && err != nil {
				t.Errorf("producer %d: %v", id, err)
			}
		}
		if n := len(c[3].received()); n != maxMarkerRequests+1 {
			t.Errorf("%d requests, want one for each slot and one for all the rest", n)
		}
	})
}
