package route

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/txn"
)

// Node 2 coordinates the producer, and node 1 leads both partitions.
var (
	producer        = Producer{TransactionalID: keyOf(2), ID: 7, Epoch: 1, Version: 2}
	orders, offsets = Leadership{Topic: ordersID, Partition: 3}, Leadership{Topic: offsetsID}
)

// confirming is a coordinator that has every partition in the transaction, as of an offset.
func confirming(end int64) func(txn.Add) (txn.AddResult, error) {
	return func(a txn.Add) (txn.AddResult, error) {
		return txn.AddResult{Codes: make([]int16, len(a.Partitions)), Stamp: txn.Stamp{End: end}}, nil
	}
}

func (n *node) verify(l Leadership) error {
	return n.gate.Verify(n.t.Context(), producer, []Leadership{l})[0]
}

func (n *node) admits(p Producer, l Leadership) (written bool) {
	n.t.Helper()
	err := n.gate.Admit(n.t.Context(), p, l, func() error { written = true; return nil })
	if written == errors.Is(err, ErrUnverified) {
		n.t.Errorf("written is %t, the error %v", written, err)
	}
	return written
}

// end sends the producer's marker for offsets, as decided at an offset of the coordinator's log.
func (n *node) end(at int64) error {
	return n.markers.WriteMarkers(n.t.Context(), txn.Markers{ProducerID: producer.ID, Stamp: txn.Stamp{End: at},
		Partitions: []txn.TopicPartition{{Topic: topicname.ConsumerOffsets}}})[0]
}

func TestOnlyVerifiedBatchesAreAdmitted(t *testing.T) {
	for version, p := range map[int16]Producer{1: {keyOf(1), 7, 1, 1}, 2: producer} { // a local and a remote coordinator
		inCluster(t, func(t *testing.T, c cluster) {
			c[int32(version)].add = func(got txn.Add) (txn.AddResult, error) {
				want := txn.Add{TransactionalID: p.TransactionalID, ProducerID: 7, ProducerEpoch: 1, Version: version, VerifyOnly: version == 1,
					Partitions: []txn.TopicPartition{{Topic: "orders", Partition: 3}, {Topic: topicname.ConsumerOffsets}}}
				if !reflect.DeepEqual(got, want) {
					t.Errorf("the coordinator is asked %+v, want %+v", got, want)
				}
				return txn.AddResult{Codes: []int16{0, kerr.TransactionAbortable.Code}, Stamp: txn.Stamp{End: 1}}, nil
			}
			n := c[1]
			if n.admits(p, orders) {
				t.Error("admitted before the verification")
			}
			if errs := n.gate.Verify(t.Context(), p, []Leadership{orders, offsets}); !slices.Equal(errs, []error{nil, kerr.TransactionAbortable}) {
				t.Fatal(errs)
			}
			successor, nextEpoch := p, orders
			successor.Epoch++
			nextEpoch.LeaderEpoch++
			got := []bool{n.admits(p, orders), n.admits(p, offsets), n.admits(successor, orders), n.admits(p, nextEpoch)}
			if !slices.Equal(got, []bool{true, false, false, false}) {
				t.Errorf("admitted in the verified partition, the refused one, another producer epoch, another leader epoch: %v", got)
			}
		})
	}
}

func TestVerificationNeedsTheCurrentCoordinator(t *testing.T) {
	state := coord.PartitionFor(producer.TransactionalID, meta.InternalPartitions)
	for name, tc := range map[string]struct {
		change func(coordinator *node)
		want   error
	}{
		"it is current":            {func(*node) {}, nil},
		"it is silent":             {func(n *node) { n.set(&n.silent, true) }, kerr.CoordinatorNotAvailable},
		"it was replaced":          {func(n *node) { n.learn(elect(statesID, state, 3)) }, kerr.NotCoordinator},
		"its core is an older one": {func(n *node) { n.learn(elect(statesID, state, 2)) }, kerr.CoordinatorLoadInProgress},
		"the topic is deleted":     {func(n *node) { n.learn(&meta.TopicRemoval{ID: ordersID}) }, kerr.CoordinatorNotAvailable},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c cluster) {
				c[2].add = confirming(1)
				tc.change(c[2])
				if err := c[1].verify(orders); err != tc.want || c[1].admits(producer, orders) != (err == nil) {
					t.Errorf("got %v, want %v, and admission only without an error", err, tc.want)
				}
			})
		})
	}
}

func TestCoordinatorCatchesUpWithTheLeadersMetadata(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		c[2].add = confirming(1)
		created := []meta.Record{&meta.TopicRecord{ID: meta.ID{9}, Name: "new"}, &meta.Partition{Topic: meta.ID{9}, Leader: 1}}
		c[1].learn(created...)
		result := begin(func() error { return c[1].verify(Leadership{Topic: meta.ID{9}}) })
		c[2].learn(created...)
		if err := <-result; err != nil {
			t.Error(err)
		}
	})
}

// The batch would open a transaction that nobody ends (KIP-890).
func TestMarkerThatOvertakesAVerificationVoidsIt(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		c[1].mark = func(coord.Marker) error { return nil }
		c[2].add = func(a txn.Add) (txn.AddResult, error) {
			if err := c[2].end(2); err != nil {
				t.Error(err)
			}
			return confirming(1)(a)
		}
		if err := c[1].verify(offsets); err != nil || c[1].admits(producer, offsets) {
			t.Errorf("admitted after the marker, or %v", err)
		}
	})
}

// The marker would end the producer's next transaction (KIP-1228).
func TestLateMarkerEndsNothing(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		written := 0
		c[1].mark, c[2].add = func(coord.Marker) error { written++; return nil }, confirming(5)
		if err := c[1].verify(offsets); err != nil {
			t.Fatal(err)
		}
		if err := c[2].end(4); err != kerr.TransactionCoordinatorFenced || written != 0 || !c[1].admits(producer, offsets) {
			t.Errorf("a late marker: %v, %d written", err, written)
		}
		if err := c[2].end(6); err != nil || written != 1 || c[1].admits(producer, offsets) {
			t.Errorf("the transaction's own marker: %v, %d written", err, written)
		}
		if n := len(c[1].gate.guards); n != 0 {
			t.Errorf("%d guards outlast the transaction", n)
		}
	})
}

func TestMarkerWaitsForAnAdmittedBatch(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		var log []string
		c[1].mark, c[2].add = func(coord.Marker) error { log = append(log, "marker"); return nil }, confirming(1)
		var ended chan error
		err := errors.Join(c[1].verify(offsets), c[1].gate.Admit(context.Background(), producer, offsets, func() error {
			ended = begin(func() error { return c[2].end(2) })
			log = append(log, "batch")
			return nil
		}))
		if err := errors.Join(err, <-ended); err != nil || !slices.Equal(log, []string{"batch", "marker"}) {
			t.Errorf("the log has %v: %v", log, err)
		}
	})
}

func TestSweepForgetsOnlyEndedLeaderEpochs(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		n := c[1]
		c[2].add = confirming(1)
		if err := errors.Join(n.verify(orders), n.verify(offsets)); err != nil {
			t.Fatal(err)
		}
		n.learn(elect(ordersID, orders.Partition, 1))
		n.gate.Sweep()
		if ended, running := n.admits(producer, orders), n.admits(producer, offsets); ended || !running {
			t.Errorf("admitted in the ended epoch: %t, in the running one: %t", ended, running)
		}
	})
}
