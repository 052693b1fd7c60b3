package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/core"
)

// OffsetFetch, versions 1-10. 2: all topics if none is named. 5: leader epochs. 7: require
// stable (KIP-447). 8: several groups. 9: member and epoch (KIP-848). 10: topic IDs
// instead of names.
//
// An unknown group returns offset -1, empty metadata and no error. Clients treat
// GROUP_ID_NOT_FOUND or null metadata here as a broker bug.

func (c *Core) fetch(r coord.Request, req *kmsg.OffsetFetchRequest) {
	resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
	if req.Version >= 8 {
		c.fetchGroups(r, req, resp)
		return
	}
	resp.Topics = []kmsg.OffsetFetchResponseTopic{}
	wanted := req.Topics
	if wanted == nil {
		for _, topic := range c.offsets.topics(req.Group) {
			t := kmsg.NewOffsetFetchRequestTopic()
			t.Topic, t.Partitions = topic, c.offsets.partitions(req.Group, topic)
			wanted = append(wanted, t)
		}
	}
	for _, t := range wanted {
		rt := kmsg.NewOffsetFetchResponseTopic()
		rt.Topic, rt.Partitions = t.Topic, []kmsg.OffsetFetchResponseTopicPartition{}
		for _, p := range t.Partitions {
			rp := kmsg.NewOffsetFetchResponseTopicPartition()
			a := c.offsets.fetch(offsetKey{req.Group, t.Topic, p}, req.RequireStable, r.Topics)
			rp.Partition = p
			rp.Offset = a.offset
			rp.LeaderEpoch = a.leaderEpoch
			rp.Metadata = &a.metadata
			rp.ErrorCode = a.code
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	c.env.reply(c.groups[req.Group], r, resp)
}

func (c *Core) fetchGroups(r coord.Request, req *kmsg.OffsetFetchRequest, resp *kmsg.OffsetFetchResponse) {
	resp.Groups = []kmsg.OffsetFetchResponseGroup{}
	var after core.Token
	for _, rg := range req.Groups {
		out := kmsg.NewOffsetFetchResponseGroup()
		out.Group, out.Topics = rg.Group, []kmsg.OffsetFetchResponseGroupTopic{}
		if g := c.groups[rg.Group]; g != nil {
			after = max(after, g.token)
			out.ErrorCode = errorCode(g.membership.validateFetch(rg.MemberID, rg.MemberEpoch))
		}
		if out.ErrorCode != 0 {
			resp.Groups = append(resp.Groups, out)
			continue
		}
		wanted := rg.Topics
		if wanted == nil {
			wanted = c.offsets.allTopics(rg.Group, req.Version >= 10, r.Topics)
		}
		for _, t := range wanted {
			out.Topics = append(out.Topics, c.offsets.fetchTopic(rg.Group, t, req, r.Topics))
		}
		resp.Groups = append(resp.Groups, out)
	}
	c.env.out.AddAfter(after, core.Reply{ID: r.ID, Response: resp})
}

func (s *offsetStore) fetchTopic(group string, t kmsg.OffsetFetchRequestGroupTopic, req *kmsg.OffsetFetchRequest, topics coord.Topics) kmsg.OffsetFetchResponseGroupTopic {
	rt := kmsg.NewOffsetFetchResponseGroupTopic()
	rt.Topic = t.Topic
	rt.TopicID = t.TopicID
	rt.Partitions = []kmsg.OffsetFetchResponseGroupTopicPartition{}
	name, unknown := t.Topic, int16(0)
	if req.Version >= 10 {
		known := resolve(topics, true, "", t.TopicID)
		name, unknown = known.name, errorCode(known.err)
	}
	for _, p := range t.Partitions {
		rp := kmsg.NewOffsetFetchResponseGroupTopicPartition()
		a := noOffset
		if unknown == 0 {
			a = s.fetch(offsetKey{group, name, p}, req.RequireStable, topics)
		} else {
			a.code = unknown
		}
		rp.Partition = p
		rp.Offset = a.offset
		rp.LeaderEpoch = a.leaderEpoch
		rp.Metadata = &a.metadata
		rp.ErrorCode = a.code
		rt.Partitions = append(rt.Partitions, rp)
	}
	return rt
}

// allTopics builds a request for all of a group's offsets. byID omits deleted topics.
func (s *offsetStore) allTopics(group string, byID bool, topics coord.Topics) []kmsg.OffsetFetchRequestGroupTopic {
	var all []kmsg.OffsetFetchRequestGroupTopic
	for _, topic := range s.topics(group) {
		t := kmsg.NewOffsetFetchRequestGroupTopic()
		t.Topic, t.Partitions = topic, s.partitions(group, topic)
		if byID {
			known := resolve(topics, false, topic, t.TopicID)
			if known.err != nil {
				continue
			}
			t.TopicID = known.id
		}
		all = append(all, t)
	}
	return all
}

// fetched is the OffsetFetch result for one partition.
type fetched struct {
	offset      int64
	leaderEpoch int32
	metadata    string
	code        int16
}

var noOffset = fetched{offset: -1, leaderEpoch: -1}

func (s *offsetStore) fetch(k offsetKey, stable bool, topics coord.Topics) fetched {
	if stable && s.pending[k] > 0 {
		a := noOffset
		a.code = kerr.UnstableOffsetCommit.Code
		return a
	}
	o, ok := s.get(k)
	if !ok || topicRecreated(o, k.topic, topics) {
		return noOffset
	}
	return fetched{offset: o.offset, leaderEpoch: o.leaderEpoch, metadata: o.metadata}
}

// topicRecreated reports whether an offset was committed for a topic of the same name
// that has been deleted since.
func topicRecreated(o committed, topic string, topics coord.Topics) bool {
	if topics == nil || o.topicID == ([16]byte{}) {
		return false
	}
	id, _, ok := topics.Topic(topic)
	return ok && id != o.topicID
}
