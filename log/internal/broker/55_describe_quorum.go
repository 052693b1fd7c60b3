package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/topicname"
	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
)

// DescribeQuorum (key 55) returns the metadata voters and their progress (KIP-595). The
// raft log is presented as partition 0 of Kafka's metadata topic, which tools expect.
func init() {
	register(spec{
		key:    55,
		levels: []levelRange{{level: 1, min: 0, max: 2}},
		changes: []change{
			{0, "leader, voters and observers of the metadata log; flexible"},
			{1, "last fetch and caught-up times (KIP-836)"},
			{2, "directory ids, the nodes' endpoints, error messages (KIP-853)"},
		},
		deviations: []string{"The metadata log is a raft log of its own: its term is the leader epoch, its index the offset, and nobody can fetch it as a topic."},
	}, describeQuorum)
}

func describeQuorum(_ context.Context, c *call, req *kmsg.DescribeQuorumRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.DescribeQuorumResponse)
	resp.Topics = []kmsg.DescribeQuorumResponseTopic{}
	resp.Nodes = []kmsg.DescribeQuorumResponseNode{}
	if !c.allowedOnCluster(acl.Describe) {
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		return resp, nil
	}
	metadata := len(req.Topics) == 1 && req.Topics[0].Topic == topicname.ClusterMetadata &&
		len(req.Topics[0].Partitions) == 1 && req.Topics[0].Partitions[0].Partition == 0
	for _, rt := range req.Topics {
		qt := kmsg.NewDescribeQuorumResponseTopic()
		qt.Topic, qt.Partitions = rt.Topic, []kmsg.DescribeQuorumResponseTopicPartition{}
		for _, rp := range rt.Partitions {
			qp := newQuorumPartition(rp.Partition)
			if metadata {
				fillQuorum(c, &qp)
			} else {
				qp.ErrorCode, qp.ErrorMessage = kerr.UnknownTopicOrPartition.Code, new("only partition 0 of "+topicname.ClusterMetadata+" has a quorum")
			}
			qt.Partitions = append(qt.Partitions, qp)
		}
		resp.Topics = append(resp.Topics, qt)
	}
	if metadata {
		resp.Nodes = quorumNodes(c)
	}
	return resp, nil
}

func newQuorumPartition(index int32) kmsg.DescribeQuorumResponseTopicPartition {
	p := kmsg.NewDescribeQuorumResponseTopicPartition()
	p.Partition, p.LeaderID, p.HighWatermark = index, -1, -1
	p.CurrentVoters = []kmsg.DescribeQuorumResponseTopicPartitionReplicaState{}
	p.Observers = []kmsg.DescribeQuorumResponseTopicPartitionReplicaState{}
	return p
}

// fillQuorum maps raft indexes to Kafka's exclusive log end offset and high watermark.
func fillQuorum(c *call, p *kmsg.DescribeQuorumResponseTopicPartition) {
	q, im := c.opts.Meta.Quorum(), c.image()
	p.LeaderEpoch, p.HighWatermark = int32(min(q.Term, 1<<31-1)), int64(q.Committed)+1
	now := time.Now().UnixMilli()
	for _, id := range q.Voters {
		v := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		v.ReplicaID, v.LogEndOffset, v.LastFetchTimestamp, v.LastCaughtUpTimestamp = -1, -1, -1, -1
		b, known := im.NodeOf(id)
		if known {
			v.ReplicaID, v.ReplicaDirectoryID = b.NodeID, b.Directory
		}
		if id == q.Leader {
			p.LeaderID = v.ReplicaID
			// Only the leader tracks progress, and only this node can be the leader.
			v.LogEndOffset, v.LastFetchTimestamp, v.LastCaughtUpTimestamp = int64(q.Last)+1, now, now
		}
		p.CurrentVoters = append(p.CurrentVoters, v)
	}
}

// quorumNodes returns the voters with their endpoints on the caller's listener.
func quorumNodes(c *call) []kmsg.DescribeQuorumResponseNode {
	nodes := []kmsg.DescribeQuorumResponseNode{}
	for _, id := range c.opts.Meta.Quorum().Voters {
		b, known := c.image().NodeOf(id)
		if !known {
			continue
		}
		n := kmsg.NewDescribeQuorumResponseNode()
		n.NodeID, n.Listeners = b.NodeID, quorumListeners(c, b)
		nodes = append(nodes, n)
	}
	return nodes
}

func quorumListeners(c *call, b *meta.Broker) []kmsg.DescribeQuorumResponseNodeListener {
	listeners := []kmsg.DescribeQuorumResponseNodeListener{}
	if e, ok := c.endpoint(b); ok {
		l := kmsg.NewDescribeQuorumResponseNodeListener()
		l.Name, l.Host, l.Port = c.Caller.Listener, e.Host, uint16(e.Port)
		listeners = append(listeners, l)
	}
	return listeners
}
