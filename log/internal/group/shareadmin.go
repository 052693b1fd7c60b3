package group

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/core"
	"github.com/millrace/millrace/log/internal/share"
)

// shareAssignor is the name that Kafka's tools know for the only assignor of share groups.
const shareAssignor = "simple"

// ShareOffsets returns a share group's positions as in a Summary, or none for any other name.
// coord.KafkaError translates the error.
func (c *Coordinator) ShareOffsets(ctx context.Context, group string) ([]Offset, error) {
	term, err := c.host.Term(ctx, c.Partition(group))
	if err == nil {
		err = term.Refresh(ctx) // as for OffsetFetch
	}
	if err != nil {
		return nil, err
	}
	r, err := term.Call(ctx, func(id uint64) core.Input { return summarize{id, []string{group}} })
	if found, _ := r.([]Summary); len(found) > 0 && found[0].Type == shareProtocol {
		return found[0].Offsets, nil
	}
	return nil, err
}

// ShareGroupDescribe, version 1. Authorized operations are filled in by the broker.

func (c *Core) shareDescribe(r coord.Request, req *kmsg.ShareGroupDescribeRequest) {
	resp := req.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
	for _, id := range req.GroupIDs {
		g, err := c.shareGroup(id, false)
		d := shareDescription(id, err)
		if err == nil {
			g.describe(&d, c.env.catalog(r))
		}
		resp.Groups = append(resp.Groups, d)
	}
	c.env.replyAfterAll(r.ID, resp)
}

// shareDescription returns a description that holds only err, which may be nil.
func shareDescription(id string, err error) kmsg.ShareGroupDescribeResponseGroup {
	d := kmsg.NewShareGroupDescribeResponseGroup()
	d.GroupID, d.Members = id, []kmsg.ShareGroupDescribeResponseGroupMember{}
	d.ErrorCode, d.ErrorMessage = codeAndMessage(err)
	return d
}

func (g *shareGroup) describe(d *kmsg.ShareGroupDescribeResponseGroup, topics coord.Topics) {
	d.GroupState = g.summary().State
	d.GroupEpoch = g.epoch
	d.AssignmentEpoch = g.epoch
	d.Assignor = shareAssignor
	assigned := assignShares(g.subscribers(), topics)
	for _, id := range sortedKeys(g.members) {
		m := g.members[id]
		dm := kmsg.ShareGroupDescribeResponseGroupMember{MemberID: id, RackID: m.rack, MemberEpoch: m.epoch,
			ClientID: m.clientID, ClientHost: m.host, SubscribedTopicNames: slices.Clone(m.topics)}
		for _, t := range describeAssignment(assigned[id], topics).TopicPartitions {
			dm.Assignment.TopicPartitions = append(dm.Assignment.TopicPartitions, kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition(t))
		}
		d.Members = append(d.Members, dm)
	}
}

// AlterShareGroupOffsets and DeleteShareGroupOffsets, version 0.

func (c *Core) alterShareOffsets(r coord.Request, req *kmsg.AlterShareGroupOffsetsRequest) {
	resp := req.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
	find := func(view coord.Topics, t kmsg.AlterShareGroupOffsetsRequestTopic) topicInfo {
		return resolve(view, false, t.Topic, [16]byte{})
	}
	topics, open := asImport(r, req.Topics, find), c.shareGroup
	if topics == nil {
		topics, open = c.env.catalog(r), c.emptyShareGroup
	}
	g, err := open(req.GroupID, true)
	resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
	if err != nil {
		c.env.replyAfterAll(r.ID, resp)
		return
	}
	for _, t := range req.Topics {
		known := find(topics, t)
		rt := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic, TopicID: known.id}
		for _, p := range t.Partitions {
			rp := kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: p.Partition}
			rp.ErrorCode, rp.ErrorMessage = codeAndMessage(g.reset(known, p.Partition, p.StartOffset))
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	if g.epoch == 0 && len(g.states) == 0 { // a reset that fails creates no group
		delete(c.groups, g.id)
		c.env.replyAfterAll(r.ID, resp)
		return
	}
	g.bumpEpoch() // which restarts the retention
	g.flush()
	g.reply(r, resp)
}

// reset moves the group to an offset, and forgets what it has finished from there on.
func (g *shareGroup) reset(t topicInfo, index int32, offset int64) error {
	switch {
	case index < 0 || index >= t.partitions:
		return kerr.UnknownTopicOrPartition
	case offset < share.Unset:
		return errorf(kerr.InvalidRequest, "The start offset is %d: give an offset, or -1 for the group's share.auto.offset.reset.", offset)
	}
	tp := topicPartition{t.id, index}
	if !g.hasState(tp) {
		g.addStates(t)
	}
	g.setState(tp, shareState{t.name, g.states[tp].Reset(g.env.rng.Uint64(), offset)})
	return nil
}

func (c *Core) deleteShareOffsets(r coord.Request, req *kmsg.DeleteShareGroupOffsetsRequest) {
	resp := req.ResponseKind().(*kmsg.DeleteShareGroupOffsetsResponse)
	g, err := c.emptyShareGroup(req.GroupID, false)
	resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
	if err != nil {
		c.env.replyAfterAll(r.ID, resp)
		return
	}
	deleted := map[[16]byte]bool{}
	for _, t := range req.Topics {
		rt := kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: t.Topic}
		if id, _, ok := c.env.catalog(r).Topic(t.Topic); ok && g.hasState(topicPartition{id, 0}) {
			rt.TopicID, deleted[id] = id, true
		} else {
			rt.ErrorCode, rt.ErrorMessage = kerr.UnknownTopicOrPartition.Code, new("The group has no offsets in this topic.")
		}
		resp.Topics = append(resp.Topics, rt)
	}
	g.deleteStates(func(t topicRef) bool { return deleted[t.id] })
	g.flush()
	g.reply(r, resp)
}

func (c *Core) emptyShareGroup(id string, create bool) (*shareGroup, error) {
	g, err := c.shareGroup(id, create)
	if err == nil && !g.empty() {
		return nil, errorf(kerr.NonEmptyGroup, "Share group %s has members: stop them first.", id)
	}
	return g, err
}
