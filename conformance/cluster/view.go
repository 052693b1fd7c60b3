package cluster

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Partition is a partition as one node describes it.
type Partition struct {
	Topic         string
	TopicID       [16]byte
	Index         int32
	Leader, Epoch int32 // Leader is -1 if there is none
	Replicas, ISR []int32
}

func (p Partition) String() string {
	return fmt.Sprintf("%s/%d (leader %d in epoch %d, replicas %v, ISR %v)", p.Topic, p.Index, p.Leader, p.Epoch, p.Replicas, p.ISR)
}

// View is the metadata of all running nodes. They can disagree: a node that is cut off keeps its last state.
type View struct {
	// Partitions has an entry for each partition and each node that knows it.
	Partitions []Partition
	// Err is set if a running node did not answer.
	Err     error
	brokers [][]kmsg.MetadataResponseBroker
}

// View asks the running nodes, except the given ones, for their metadata.
func (c *Cluster) View(except ...*Node) *View {
	nodes := c.Others(except...)
	answers, errs := make([]kmsg.Response, len(nodes)), make([]error, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		asking.Go(func() { answers[i], errs[i] = n.request(kmsg.NewPtrMetadataRequest()) })
	}
	asking.Wait()
	v := &View{}
	for i, n := range nodes {
		if errs[i] != nil {
			v.Err = fmt.Errorf("%v: %w", n, errs[i])
			continue
		}
		m := answers[i].(*kmsg.MetadataResponse)
		v.brokers = append(v.brokers, m.Brokers)
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				v.Partitions = append(v.Partitions, Partition{*t.Topic, t.TopicID, p.Partition, p.Leader, p.LeaderEpoch, p.Replicas, p.ISR})
			}
		}
	}
	return v
}

// Newest returns the description of a partition with the highest leader epoch.
func (v *View) Newest(topic string, index int32) (newest Partition, found bool) {
	for _, p := range v.Partitions {
		if p.Topic == topic && p.Index == index && (!found || p.Epoch > newest.Epoch) {
			newest, found = p, true
		}
	}
	return newest, found
}

// All returns nil if all nodes answered and every partition meets the condition on each of them.
func (v *View) All(condition func(Partition) bool) error {
	for _, p := range v.Partitions {
		if !condition(p) {
			return errors.New(p.String())
		}
	}
	return v.Err
}

// lists returns nil if all nodes offer the given ones to clients.
func (v *View) lists(nodes ...*Node) error {
	for _, brokers := range v.brokers {
		for _, n := range nodes {
			if !slices.ContainsFunc(brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == n.ID() }) {
				return fmt.Errorf("%v is not among the brokers", n)
			}
		}
	}
	return v.Err
}

// Leader waits until a running node leads the partition, and returns it.
func (c *Cluster) Leader(topic string, index int32) (n *Node) {
	c.t.Helper()
	c.Await(fmt.Sprintf("a leader of %s/%d", topic, index), func() error {
		p, found := c.View().Newest(topic, index)
		if n = c.Node(p.Leader); !found || n == nil || !n.up.Load() {
			return errors.New(p.String())
		}
		return nil
	})
	return n
}

// Controller waits until a running node leads the metadata quorum, and returns it.
func (c *Cluster) Controller() (n *Node) {
	c.t.Helper()
	c.Await("a controller", func() error {
		id := c.quorum().LeaderID
		if n = c.Node(id); n == nil || !n.up.Load() {
			return fmt.Errorf("the quorum's leader is %d", id)
		}
		return nil
	})
	return n
}

// AwaitVoters waits until the metadata quorum consists of so many running nodes.
func (c *Cluster) AwaitVoters(count int) {
	c.t.Helper()
	c.Await(fmt.Sprint(count, " voters"), func() error {
		voters := c.quorum().CurrentVoters
		for _, v := range voters {
			if n := c.Node(v.ReplicaID); n == nil || !n.up.Load() {
				return fmt.Errorf("node %d votes and is not running", v.ReplicaID)
			}
		}
		if len(voters) != count {
			return fmt.Errorf("there are %d", len(voters))
		}
		return nil
	})
}

// quorum returns the description of the metadata quorum with the highest term.
func (c *Cluster) quorum() kmsg.DescribeQuorumResponseTopicPartition {
	newest := kmsg.DescribeQuorumResponseTopicPartition{LeaderID: -1, LeaderEpoch: -1}
	for _, n := range c.Others() {
		req := kmsg.NewPtrDescribeQuorumRequest()
		req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
		resp, err := n.request(req)
		if err != nil {
			continue
		}
		for _, t := range resp.(*kmsg.DescribeQuorumResponse).Topics {
			if q := t.Partitions[0]; q.ErrorCode == 0 && q.LeaderID > 0 && q.LeaderEpoch > newest.LeaderEpoch {
				newest = q
			}
		}
	}
	return newest
}

// AwaitFailover waits until every replicated partition has a leader and an ISR without the node.
func (c *Cluster) AwaitFailover(n *Node) {
	c.t.Helper()
	c.Await(fmt.Sprint("the others to take over from ", n), func() error {
		return c.View(n).All(func(p Partition) bool {
			return len(p.Replicas) == 1 || p.Leader >= 0 && !slices.Contains(p.ISR, n.ID())
		})
	})
}

// AwaitInSync waits until all running nodes serve clients and agree that all replicas are in sync.
func (c *Cluster) AwaitInSync() {
	c.t.Helper()
	c.Await("all replicas to be in sync", func() error {
		v := c.View()
		return errors.Join(v.lists(c.Others()...), v.All(inSync))
	})
}

func inSync(p Partition) bool { return p.Leader >= 0 && len(p.ISR) == len(p.Replicas) }

// Timestamps for ListOffset.
const (
	Latest        = -1
	Earliest      = -2
	EarliestLocal = -4
)

// ListOffset asks the partition's leader for an offset. It fails unless that node leads in p's epoch. It is
// safe for concurrent use.
func (c *Cluster) ListOffset(p Partition, timestamp int64) (int64, error) {
	leader := c.Node(p.Leader)
	if leader == nil || !leader.up.Load() {
		return 0, kerr.LeaderNotAvailable
	}
	req, rp := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	rp.Partition, rp.CurrentLeaderEpoch, rp.Timestamp = p.Index, p.Epoch, timestamp
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: p.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{rp}}}
	resp, err := leader.request(req)
	if err != nil {
		return 0, err
	}
	answer := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	return answer.Offset, kerr.ErrorForCode(answer.ErrorCode)
}
