package broker

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
)

// DescribeTopicPartitions (key 75) pages through partitions, with their ELR (KIP-966).
func init() {
	register(spec{
		key:          75,
		elementBytes: 2 << 10,
		levels:       []levelRange{{level: 1, min: 0, max: 0}},
		changes:      []change{{0, "topics by name from a cursor on, a bounded number of partitions in one answer; flexible"}},
	}, describeTopicPartitions)
}

// maxDescribedPartitions is Kafka's default for max.request.partition.size.limit.
const maxDescribedPartitions = 2000

func describeTopicPartitions(_ context.Context, c *call, req *kmsg.DescribeTopicPartitionsRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.DescribeTopicPartitionsResponse)
	resp.Topics = []kmsg.DescribeTopicPartitionsResponseTopic{}
	if req.Cursor != nil && (req.Cursor.Partition < 0 || !coversCursor(req)) {
		for _, rt := range req.Topics {
			resp.Topics = append(resp.Topics, failedTopic(rt.Topic, kerr.InvalidRequest))
		}
		return resp, nil
	}
	p := page{call: c, brokers: rosterOf(c, c.image()), resp: resp, left: min(max(int(req.ResponsePartitionLimit), 1), maxDescribedPartitions)}
	for _, name := range topicsFrom(c, req) {
		first := int32(0)
		if req.Cursor != nil && req.Cursor.Topic == name {
			first = req.Cursor.Partition
		}
		if !p.add(name, first) {
			break
		}
	}
	return resp, nil
}

// coversCursor reports whether the cursor's topic is among the requested topics.
func coversCursor(req *kmsg.DescribeTopicPartitionsRequest) bool {
	return len(req.Topics) == 0 || slices.ContainsFunc(req.Topics, func(t kmsg.DescribeTopicPartitionsRequestTopic) bool {
		return t.Topic == req.Cursor.Topic
	})
}

// topicsFrom returns the sorted names to describe, starting at the cursor. A request for
// all topics gets only authorized ones, since the next cursor would reveal a name.
func topicsFrom(c *call, req *kmsg.DescribeTopicPartitionsRequest) []string {
	var names []string
	for _, rt := range req.Topics {
		names = append(names, rt.Topic)
	}
	if len(req.Topics) == 0 {
		for t := range c.image().Topics() {
			if c.allowedSilently(acl.Describe, acl.Topic, t.Name) {
				names = append(names, t.Name)
			}
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if req.Cursor != nil {
		from, _ := slices.BinarySearch(names, req.Cursor.Topic)
		names = names[from:]
	}
	return names
}

// page builds one response.
type page struct {
	*call
	brokers roster
	resp    *kmsg.DescribeTopicPartitionsResponse
	left    int // partitions that still fit
}

// add describes a topic starting at partition first. It returns false if the page is full.
func (p *page) add(name string, first int32) bool {
	if p.left == 0 {
		p.next(name, 0)
		return false
	}
	t := p.image().TopicByName(name)
	var err *kerr.Error
	switch {
	case !p.allowed(acl.Describe, acl.Topic, name):
		err = kerr.TopicAuthorizationFailed
	case t == nil && !topicname.Valid(name):
		err = kerr.InvalidTopicException
	case t == nil:
		err = kerr.UnknownTopicOrPartition
	}
	if err != nil {
		p.resp.Topics = append(p.resp.Topics, failedTopic(name, err))
		return true
	}
	dt := kmsg.NewDescribeTopicPartitionsResponseTopic()
	dt.Topic = &t.Name
	dt.TopicID = t.ID
	dt.IsInternal = t.Internal
	dt.AuthorizedOperations = p.authorizedOperations(acl.Topic, t.Name)
	dt.Partitions = []kmsg.DescribeTopicPartitionsResponseTopicPartition{}
	from := min(int(first), len(t.Partitions))
	to := min(from+p.left, len(t.Partitions))
	for _, state := range t.Partitions[from:to] {
		dt.Partitions = append(dt.Partitions, describePartition(state, p.brokers))
	}
	p.left -= to - from
	p.resp.Topics = append(p.resp.Topics, dt)
	if to < len(t.Partitions) {
		p.next(name, int32(to))
		return false
	}
	return true
}

// next sets the cursor of the next page.
func (p *page) next(topic string, partition int32) {
	cursor := kmsg.NewDescribeTopicPartitionsResponseNextCursor()
	cursor.Topic, cursor.Partition = topic, partition
	p.resp.NextCursor = &cursor
}

func failedTopic(name string, err *kerr.Error) kmsg.DescribeTopicPartitionsResponseTopic {
	dt := kmsg.NewDescribeTopicPartitionsResponseTopic()
	dt.Topic, dt.ErrorCode = &name, err.Code
	dt.Partitions = []kmsg.DescribeTopicPartitionsResponseTopicPartition{}
	return dt
}

// describePartition avoids nulls, which the Java client cannot read here.
func describePartition(p *meta.Partition, brokers roster) kmsg.DescribeTopicPartitionsResponseTopicPartition {
	dp := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
	dp.Partition, dp.LeaderEpoch = p.Index, p.LeaderEpoch
	dp.LeaderID, dp.ErrorCode = brokers.leader(p)
	dp.Replicas = p.Nodes()
	dp.ISR = append([]int32{}, p.ISR...)
	dp.EligibleLeaderReplicas = append([]int32{}, p.ELR...)
	dp.LastKnownELR = []int32{}
	if p.LastKnownLeader >= 0 {
		dp.LastKnownELR = append(dp.LastKnownELR, p.LastKnownLeader)
	}
	dp.OfflineReplicas = brokers.offline(p)
	return dp
}
