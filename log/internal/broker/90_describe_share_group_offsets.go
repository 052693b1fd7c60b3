package broker

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/meta"
)

// DescribeShareGroupOffsets (key 90) returns a share group's first unfinished offset in each
// partition, and its lag.
func init() {
	register(spec{
		key:    90,
		levels: []levelRange{{level: meta.ShareLevel, min: 0, max: 1}},
		changes: []change{
			{0, "start offsets of share groups (KIP-932)"},
			{1, "lag (KIP-1226)"},
		},
		deviations: []string{"The lag leaves out offsets below the log's start. It is -1, without an error, if the partition's leader does not answer."},
	}, describeShareGroupOffsets)
}

// LogRanges looks up a partition's log start offset and high watermark.
type LogRanges func(topic string, partition int32) (start, end int64, known bool)

func describeShareGroupOffsets(ctx context.Context, c *call, req *kmsg.DescribeShareGroupOffsetsRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
	offsets, topics := make([][]group.Offset, len(req.Groups)), map[string]bool{}
	for i, rg := range req.Groups {
		g := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: rg.GroupID}
		var refusal *kerr.Error
		if offsets[i], refusal = shareOffsets(ctx, c, rg.GroupID); refusal != nil {
			g.ErrorCode, g.ErrorMessage = refusal.Code, new(refusal.Description)
		}
		for _, o := range offsets[i] {
			topics[o.Topic] = true
		}
		resp.Groups = append(resp.Groups, g)
	}
	var ranges LogRanges
	if len(topics) > 0 {
		c.uncharged(func() { ranges = c.opts.LogRanges(ctx, topics) })
	}
	for i, rg := range req.Groups {
		g := &resp.Groups[i]
		if g.ErrorCode != 0 {
			continue
		}
		if rg.Topics == nil {
			rg.Topics = sharedTopics(offsets[i])
		}
		for _, rt := range rg.Topics {
			g.Topics = append(g.Topics, describeSharedTopic(c, rt, offsets[i], ranges))
		}
	}
	return resp, nil
}

// shareOffsets returns a group's sorted positions in the existing topics that the caller may see.
func shareOffsets(ctx context.Context, c *call, id string) (offsets []group.Offset, refusal *kerr.Error) {
	if !c.allowed(acl.Describe, acl.Group, id) {
		return nil, kerr.GroupAuthorizationFailed
	}
	var err error
	c.uncharged(func() { offsets, err = c.opts.Groups.ShareOffsets(ctx, id) })
	if err != nil {
		return nil, cmp.Or(coord.KafkaError(err), kerr.RequestTimedOut)
	}
	im := c.image()
	offsets = slices.DeleteFunc(offsets, func(o group.Offset) bool {
		return im.Topic(o.TopicID) == nil || !c.allowedSilently(acl.Describe, acl.Topic, o.Topic)
	})
	return group.WithAddedPartitions(offsets, func(id [16]byte) int { return len(im.Topic(id).Partitions) }), nil
}

// sharedTopics builds a request for all of offsets.
func sharedTopics(offsets []group.Offset) (topics []kmsg.DescribeShareGroupOffsetsRequestGroupTopic) {
	for i, o := range offsets {
		if i == 0 || o.Topic != offsets[i-1].Topic {
			topics = append(topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: o.Topic})
		}
		t := &topics[len(topics)-1]
		t.Partitions = append(t.Partitions, o.Partition)
	}
	return topics
}

// describeSharedTopic answers -1 for a partition without a position, even if it does not exist.
func describeSharedTopic(c *call, rt kmsg.DescribeShareGroupOffsetsRequestGroupTopic, offsets []group.Offset, ranges LogRanges) kmsg.DescribeShareGroupOffsetsResponseGroupTopic {
	out := kmsg.DescribeShareGroupOffsetsResponseGroupTopic{Topic: rt.Topic}
	t, refusal := c.authorizedTopic(acl.Describe, false, [16]byte{}, rt.Topic)
	if t != nil {
		out.TopicID = t.ID
	}
	for _, index := range rt.Partitions {
		p := kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{Partition: index, StartOffset: offsetUnknown, Lag: -1}
		i, found := slices.BinarySearchFunc(offsets, index, func(o group.Offset, index int32) int {
			return cmp.Or(cmp.Compare(o.Topic, rt.Topic), cmp.Compare(o.Partition, index))
		})
		switch {
		case refusal == kerr.TopicAuthorizationFailed:
			p.ErrorCode, p.ErrorMessage = refusal.Code, new(refusal.Description)
		case found:
			p.StartOffset, p.LeaderEpoch = offsets[i].Offset, offsets[i].LeaderEpoch
			if start, end, known := ranges(rt.Topic, index); known {
				p.Lag = offsets[i].Lag(start, end)
			}
		}
		out.Partitions = append(out.Partitions, p)
	}
	return out
}
