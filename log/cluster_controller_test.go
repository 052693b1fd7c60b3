package log

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
)

// steered is a cluster of three with one partition, t/0, that is written to after every change.
// Sessions never run out and leaders never return, so whatever happens was asked for or probed.
type steered struct {
	*testCluster
	written []string
}

func newSteered(t *testing.T, replicas int16, change ...func(*Options)) *steered {
	t.Parallel()
	s := &steered{testCluster: newCluster(t, 3, append(change, func(o *Options) {
		o.Cluster.timing.SessionTimeout, o.Cluster.timing.StuckSync, o.Cluster.timing.LeaderReturn = time.Hour, time.Hour, time.Hour
	})...)}
	if _, err := s.admin().CreateTopic(within(t), 1, replicas, nil, "t"); err != nil {
		t.Fatal(err)
	}
	s.write()
	return s
}

func (s *steered) state() *meta.Partition { return s.image().TopicByName("t").Partitions[0] }

func (s *steered) write() {
	s.t.Helper()
	s.written = append(s.written, fmt.Sprint(len(s.written)))
	produce(s.t, s.client(), "t", s.written[len(s.written)-1])
}

func (s *steered) checkRecords() {
	s.t.Helper()
	s.write()
	if got := values(consume(s.t, s.client(kgo.ConsumeTopics("t")), len(s.written))); !slices.Equal(got, s.written) {
		s.t.Errorf("read %v, wrote %v", got, s.written)
	}
}

// move reassigns the partition, or without nodes cancels that.
func (s *steered) move(nodes ...int32) {
	s.t.Helper()
	r, err := s.admin().AlterPartitionAssignments(within(s.t), kadm.AlterPartitionAssignmentsReq{"t": {0: nodes}})
	if err = errors.Join(err, r.Error()); err != nil {
		s.t.Fatal(err)
	}
}

func (s *steered) listed() string {
	resp := ask[*kmsg.ListPartitionReassignmentsResponse](dial(s.t, s.addrs()[0]), 0, kmsg.NewPtrListPartitionReassignmentsRequest())
	if resp.ErrorCode != 0 || len(resp.Topics) == 0 {
		return fmt.Sprint("code ", resp.ErrorCode)
	}
	p := resp.Topics[0].Partitions[0]
	return fmt.Sprint(p.Replicas, p.AddingReplicas, p.RemovingReplicas)
}

func (s *steered) awaitReplicas(nodes ...int32) {
	s.t.Helper()
	s.await(fmt.Sprint("replicas in sync on ", nodes), func() bool { return s.state().Target == nil && slices.Equal(s.state().ISR, nodes) })
}

func (s *steered) elect(how kadm.ElectLeadersHow, partitions kadm.TopicsSet) error {
	r, err := s.admin().ElectLeaders(within(s.t), how, partitions)
	return errors.Join(err, r["t"][0].Err)
}

func (s *steered) unregister(node int32) error {
	return kerr.ErrorForCode(ask[*kmsg.UnregisterBrokerResponse](dial(s.t, s.addrs()[0]), 0, &kmsg.UnregisterBrokerRequest{BrokerID: node}).ErrorCode)
}

func TestLeadersAreHandedOverAndElected(t *testing.T) {
	s := newSteered(t, -1)
	first, only := s.leader("t", 0), kadm.TopicsSet{"t": {0: {}}}
	stopped := s.node(first)
	s.stop(first)
	if p := stopped.meta.Image().TopicByName("t").Partitions[0]; p.Leader == first || len(p.ISR) != 2 {
		t.Errorf("node %d stopped before it had handed over: %+v", first, p)
	}
	s.write()
	if err := s.elect(kadm.ElectPreferredReplica, only); !errors.Is(err, kerr.PreferredLeaderNotAvailable) {
		t.Errorf("election of a stopped node: %v", err)
	}
	s.start(first)
	s.awaitInSync()
	if err := s.elect(kadm.ElectPreferredReplica, nil); err != nil || s.state().Leader != first {
		t.Errorf("%v: %+v", err, s.state())
	}
	s.kill(s.controller())
	s.awaitInSync()
	s.checkRecords()
	s.await("counted elections", func() bool {
		return slices.ContainsFunc(s.running(), func(id int32) bool { return s.node(id).meta.Elections().Clean > 0 })
	})
}

func TestPartitionsMoveAndNodesLeave(t *testing.T) {
	testseed.Long(t)
	s := newSteered(t, 1)
	s.move(1, 2)
	s.awaitReplicas(1, 2)
	if err := s.unregister(3); !errors.Is(err, kerr.InvalidRequest) {
		t.Errorf("unregistering a node that is up: %v", err)
	}
	s.kill(3)
	s.awaitInSync()
	if s.move(3, 2); s.listed() != "[3 2 1] [3] [1]" {
		t.Errorf("a move to a dead node is listed as %s", s.listed())
	}
	s.write()
	if s.move(); s.listed() != "code 0" {
		t.Errorf("a cancelled move is listed as %s", s.listed())
	}
	if err := s.unregister(3); err != nil {
		t.Fatal(err)
	}
	s.add()
	s.awaitFormed()
	if _, err := host.Ask[any](within(t), s.node(2).meta, meta.RetireNode{NodeID: 1}); err != nil {
		t.Fatal(err)
	}
	testwait.Receive(t, "node 1 to be retired", s.node(1).Retired())
	s.stop(1)
	s.awaitReplicas(2, 4)
	s.checkRecords()
}

func TestPowerCutOfAllUnsyncedReplicasNeedsAnElection(t *testing.T) {
	testseed.Long(t)
	s := newSteered(t, -1, func(o *Options) { o.Sync = "os" })
	s.crash(1, 2, 3)
	s.start(1, 2, 3)
	if p := s.state(); p.Leader != -1 {
		t.Fatalf("a replica that may lack records leads: %+v", p)
	}
	if err := s.elect(kadm.ElectLiveReplica, nil); err != nil {
		t.Fatal(err)
	}
	s.awaitInSync()
	s.write()
}
