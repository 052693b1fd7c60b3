package differential

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareGroup returns a share group that nobody fetches from, or sometimes a consumer group.
func (d drawer) shareGroup() string {
	if d.IntN(6) == 0 {
		return d.groups()[0]
	}
	return d.idle()
}

func (n names) idle() string { return n.prefix + "idle" }

// shareMember is one of two consumers, so that the group is often empty.
func (d drawer) shareMember() int { return d.IntN(2) }

// shareTopic sometimes returns a topic that does not exist.
func (d drawer) shareTopic() string {
	if d.IntN(6) == 0 {
		return d.topic()
	}
	return d.jobs()
}

func (c *consumer) heartbeat(ctx context.Context, group string, epoch int32, topics ...string) *kmsg.ShareGroupHeartbeatResponse {
	req := &kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: c.id, MemberEpoch: epoch, SubscribedTopicNames: topics}
	return mustAsk[*kmsg.ShareGroupHeartbeatResponse](ctx, c.side, c.client, req)
}

// join waits for an assignment. Epochs and partitions are the broker's choice.
func (c *consumer) join(ctx context.Context, group string) string {
	resp := new(kmsg.ShareGroupHeartbeatResponse)
	return c.patiently(func() string {
		c.await("assignment", func() bool {
			resp = c.heartbeat(ctx, group, resp.MemberEpoch, c.names.jobs())
			return resp.ErrorCode != 0 || resp.Assignment != nil && len(resp.Assignment.TopicPartitions) > 0
		})
		return code(resp.ErrorCode)
	})
}

func shareJoin(d drawer) op {
	i, group := d.shareMember(), d.shareGroup()
	return op{fmt.Sprintf("sharejoin c%d %s", i, group), func(ctx context.Context, s *side) string { return s.consumers[i].join(ctx, group) }}
}

// shareHeartbeat has an epoch that the member cannot have, or joins without a subscription.
func shareHeartbeat(d drawer) op {
	i, group, epoch := d.shareMember(), d.shareGroup(), []int32{1 << 20, 1 << 20, 0, -2}[d.IntN(4)]
	return op{fmt.Sprintf("shareheartbeat c%d %s epoch=%d", i, group, epoch), func(ctx context.Context, s *side) string {
		return code(s.consumers[i].heartbeat(ctx, group, epoch).ErrorCode)
	}}
}

func shareLeave(d drawer) op {
	i, group := d.shareMember(), d.shareGroup()
	return op{fmt.Sprintf("shareleave c%d %s", i, group), func(ctx context.Context, s *side) string {
		return code(s.consumers[i].heartbeat(ctx, group, -1).ErrorCode)
	}}
}

func describeShareGroup(d drawer) op {
	group := d.shareGroup()
	return op{"sharedescribe " + group, func(ctx context.Context, s *side) string {
		g := askNewest[*kmsg.ShareGroupDescribeResponse](ctx, s, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{group}}).Groups[0]
		if g.ErrorCode != 0 {
			return code(g.ErrorCode)
		}
		var facts []string
		for _, m := range g.Members {
			facts = append(facts, fmt.Sprint(m.MemberID, " ", m.ClientID, m.SubscribedTopicNames))
		}
		for _, l := range askNewest[*kmsg.ListGroupsResponse](ctx, s, &kmsg.ListGroupsRequest{TypesFilter: []string{"share"}}).Groups {
			if l.Group == group {
				facts = append(facts, fmt.Sprintf("listed as %s %s %s", l.GroupType, l.ProtocolType, l.GroupState))
			}
		}
		slices.Sort(facts)
		return fmt.Sprint("ok ", g.GroupState, facts)
	}}
}

func (s *side) shareOffset(ctx context.Context, group string, partition int32) kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{
		GroupID: group, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: s.names.jobs(), Partitions: []int32{partition}}},
	}}}
	g := askNewest[*kmsg.DescribeShareGroupOffsetsResponse](ctx, s, req).Groups[0]
	s.must(code(g.ErrorCode))
	return g.Topics[0].Partitions[0]
}

func alterShareOffsets(d drawer) op {
	group, topic, partition, offset := d.shareGroup(), d.shareTopic(), d.partition(), d.Int64N(2)
	return op{fmt.Sprintf("sharealter %s %s/%d=%d", group, topic, partition, offset), func(ctx context.Context, s *side) string {
		req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
			Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: partition, StartOffset: offset}},
		}}}
		resp := askNewest[*kmsg.AlterShareGroupOffsetsResponse](ctx, s, req)
		if resp.ErrorCode != 0 {
			return "group " + code(resp.ErrorCode)
		}
		if got := resp.Topics[0].Partitions[0].ErrorCode; got != 0 {
			return code(got)
		}
		s.await("new start offset", func() bool { return s.shareOffset(ctx, group, partition).StartOffset == offset })
		return fmt.Sprint("ok lag=", s.shareOffset(ctx, group, partition).Lag)
	}}
}

func deleteShareOffsets(d drawer) op {
	group, topic := d.shareGroup(), d.shareTopic()
	return op{fmt.Sprintf("sharedeleteoffsets %s %s", group, topic), func(ctx context.Context, s *side) string {
		req := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: topic}}}
		resp := askNewest[*kmsg.DeleteShareGroupOffsetsResponse](ctx, s, req)
		if resp.ErrorCode != 0 {
			return "group " + code(resp.ErrorCode)
		}
		if got := resp.Topics[0].ErrorCode; got != 0 {
			return code(got)
		}
		return fmt.Sprint("ok start=", s.shareOffset(ctx, group, 0).StartOffset)
	}}
}

func deleteShareGroup(d drawer) op {
	return op{"sharedelete", func(ctx context.Context, s *side) string {
		return code(askNewest[*kmsg.DeleteGroupsResponse](ctx, s, &kmsg.DeleteGroupsRequest{Groups: []string{d.idle()}}).Groups[0].ErrorCode)
	}}
}

// askNewest uses the client of the last consumer.
func askNewest[R kmsg.Response](ctx context.Context, s *side, req kmsg.Request) R {
	s.t.Helper()
	return mustAsk[R](ctx, s, len(s.clients)-1, req)
}
