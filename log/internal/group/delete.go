package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// DeleteGroups, versions 0-2 (KIP-229). OffsetDelete, version 0 (KIP-496).

func (c *Core) deleteGroups(r coord.Request, req *kmsg.DeleteGroupsRequest) {
	resp := req.ResponseKind().(*kmsg.DeleteGroupsResponse)
	resp.Groups = []kmsg.DeleteGroupsResponseGroup{}
	for _, id := range req.Groups {
		d := kmsg.NewDeleteGroupsResponseGroup()
		d.Group, d.ErrorCode = id, errorCode(c.deleteGroup(id))
		resp.Groups = append(resp.Groups, d)
	}
	c.env.flush()
	c.env.replyAfterAll(r.ID, resp)
}

func (c *Core) deleteGroup(id string) error {
	g := c.groups[id]
	switch {
	case g == nil:
		return kerr.GroupIDNotFound
	case !g.membership.empty():
		return kerr.NonEmptyGroup
	}
	c.offsets.deleteFunc(id, func(offsetKey) bool { return true })
	c.removeGroup(g)
	return nil
}

// removeGroup deletes an empty group and its records, except offsets.
func (c *Core) removeGroup(g *group) {
	g.membership.stageTombstones()
	delete(c.groups, g.id)
}

func (c *Core) deleteOffsets(r coord.Request, req *kmsg.OffsetDeleteRequest) {
	resp := req.ResponseKind().(*kmsg.OffsetDeleteResponse)
	resp.Topics = []kmsg.OffsetDeleteResponseTopic{}
	g := c.groups[req.Group]
	switch {
	case req.Group == "":
		resp.ErrorCode = kerr.InvalidGroupID.Code
	case g == nil, g.share() != nil:
		resp.ErrorCode = kerr.GroupIDNotFound.Code
	case !g.membership.empty() && g.membership.summary().ProtocolType != consumerProtocol:
		resp.ErrorCode = kerr.NonEmptyGroup.Code
	}
	if resp.ErrorCode != 0 {
		c.env.reply(g, r, resp)
		return
	}
	for _, t := range req.Topics {
		rt := kmsg.NewOffsetDeleteResponseTopic()
		rt.Topic, rt.Partitions = t.Topic, []kmsg.OffsetDeleteResponseTopicPartition{}
		subscribed := g.membership.subscribed(t.Topic)
		for _, p := range t.Partitions {
			rp := kmsg.NewOffsetDeleteResponseTopicPartition()
			rp.Partition = p.Partition
			if subscribed {
				rp.ErrorCode = kerr.GroupSubscribedToTopic.Code
			} else {
				c.offsets.delete(offsetKey{g.id, t.Topic, p.Partition})
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	g.flush()
	c.removeIfUnused(g)
	c.env.reply(g, r, resp)
}
