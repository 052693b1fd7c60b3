package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
)

// DescribeQuorum (key 55) returns the metadata voters, the learners as observers, and their
// progress (KIP-595). The raft log is presented as partition 0 of Kafka's metadata topic,
// which tools expect.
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

func describeQuorum(ctx context.Context, c *call, req *kmsg.DescribeQuorumRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.DescribeQuorumResponse)
	resp.Topics = []kmsg.DescribeQuorumResponseTopic{}
	resp.Nodes = []kmsg.DescribeQuorumResponseNode{}
	if !c.allowedOnCluster(acl.Describe) {
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		return resp, nil
	}
	metadata := len(req.Topics) == 1 && req.Topics[0].Topic == topicname.ClusterMetadata &&
		len(req.Topics[0].Partitions) == 1 && req.Topics[0].Partitions[0].Partition == 0
	var q quorum.Quorum
	if metadata {
		q = c.opts.Meta.DescribeQuorum(ctx)
		resp.Nodes = quorumNodes(c, q)
	}
	for _, rt := range req.Topics {
		qt := kmsg.NewDescribeQuorumResponseTopic()
		qt.Topic, qt.Partitions = rt.Topic, []kmsg.DescribeQuorumResponseTopicPartition{}
		for _, rp := range rt.Partitions {
			qp := newQuorumPartition(rp.Partition)
			if metadata {
				fillQuorum(q, &qp)
			} else {
				qp.ErrorCode, qp.ErrorMessage = kerr.UnknownTopicOrPartition.Code, new("only partition 0 of "+topicname.ClusterMetadata+" has a quorum")
			}
			qt.Partitions = append(qt.Partitions, qp)
		}
		resp.Topics = append(resp.Topics, qt)
	}
	return resp, nil
}

func newQuorumPartition(index int32) kmsg.DescribeQuorumResponseTopicPartition {
	p := kmsg.NewDescribeQuorumResponseTopicPartition()
	p.Partition = index
	p.LeaderID = -1
	p.HighWatermark = -1
	p.CurrentVoters = []kmsg.DescribeQuorumResponseTopicPartitionReplicaState{}
	p.Observers = []kmsg.DescribeQuorumResponseTopicPartitionReplicaState{}
	return p
}

// fillQuorum maps raft indexes to Kafka's exclusive log end offset and high watermark.
func fillQuorum(q quorum.Quorum, p *kmsg.DescribeQuorumResponseTopicPartition) {
	p.LeaderID = q.LeaderNode
	p.LeaderEpoch = int32(min(q.Term, 1<<31-1))
	p.HighWatermark = int64(q.Committed) + 1
	if err := q.Err(); err != nil {
		p.ErrorCode, p.ErrorMessage = kerr.NotLeaderForPartition.Code, new(err.Error())
	}
	now := time.Now()
	for _, m := range q.Members {
		v := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		v.ReplicaID, v.ReplicaDirectoryID = m.NodeID, m.Directory
		v.LogEndOffset = -1
		v.LastFetchTimestamp = -1
		v.LastCaughtUpTimestamp = -1
		if m.Match > 0 {
			v.LogEndOffset = int64(m.Match) + 1
		}
		if m.Silence >= 0 {
			v.LastFetchTimestamp = now.Add(-m.Silence).UnixMilli()
		}
		if m.Match >= q.Committed {
			v.LastCaughtUpTimestamp = v.LastFetchTimestamp
		}
		if m.Voter {
			p.CurrentVoters = append(p.CurrentVoters, v)
		} else {
			p.Observers = append(p.Observers, v)
		}
	}
}

// quorumNodes returns the voters with their endpoints on the caller's listener.
func quorumNodes(c *call, q quorum.Quorum) []kmsg.DescribeQuorumResponseNode {
	nodes := []kmsg.DescribeQuorumResponseNode{}
	for _, m := range q.Members {
		b := c.image().Broker(m.NodeID)
		if !m.Voter || b == nil {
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
		l.Name = c.Caller.Listener
		l.Host = e.Host
		l.Port = uint16(e.Port)
		listeners = append(listeners, l)
	}
	return listeners
}
