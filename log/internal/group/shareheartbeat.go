package group

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// ShareGroupHeartbeat, version 1 (KIP-932). Epoch 0 joins, and -1 leaves.

func (c *Core) shareHeartbeat(r coord.Request, req *kmsg.ShareGroupHeartbeatRequest) {
	resp := req.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
	g, err := c.admitShareMember(req)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
		c.env.replyAfterAll(r.ID, resp)
		return
	}
	resp.MemberID, resp.MemberEpoch = &req.MemberID, req.MemberEpoch
	topics := c.env.catalog(r)
	if req.MemberEpoch < joiningEpoch {
		g.removeMember(req.MemberID)
	} else {
		g.updateMember(req, r.Meta, topics)
		times := g.times()
		g.setTimer(sessionTimer, req.MemberID, times.Session)
		resp.MemberEpoch, resp.HeartbeatIntervalMillis = g.epoch, int32(times.Heartbeat.Milliseconds())
		if req.MemberEpoch != g.epoch || req.SubscribedTopicNames != nil {
			resp.Assignment = g.assignment(req.MemberID, topics)
		}
	}
	g.flush()
	g.reply(r, resp)
}

// admitShareMember returns the group of a valid heartbeat. On error nothing has changed.
func (c *Core) admitShareMember(req *kmsg.ShareGroupHeartbeatRequest) (*shareGroup, error) {
	joining := req.MemberEpoch == joiningEpoch
	switch {
	case req.MemberID == "" || len(req.MemberID) > maxShareIDBytes:
		return nil, errorf(kerr.InvalidRequest, "MemberId must have 1 to %d bytes.", maxShareIDBytes)
	case req.GroupID == "":
		return nil, errorf(kerr.InvalidRequest, "GroupId can't be empty.")
	case req.RackID != nil && *req.RackID == "":
		return nil, errorf(kerr.InvalidRequest, "RackId can't be empty.")
	case req.MemberEpoch < -1:
		return nil, errorf(kerr.InvalidRequest, "MemberEpoch is invalid.")
	case joining && len(req.SubscribedTopicNames) == 0:
		return nil, errorf(kerr.InvalidRequest, "A joining member must subscribe to a topic.")
	}
	g, err := c.shareGroup(req.GroupID, joining)
	if err != nil {
		return nil, err
	}
	switch m, e := g.members[req.MemberID], req.MemberEpoch; {
	case m == nil && !joining:
		return nil, errorf(kerr.UnknownMemberID, "Member %s is not a member of group %s.", req.MemberID, g.id)
	case m == nil && len(g.members) >= c.env.cfg.Share.maxSize:
		return nil, errorf(kerr.GroupMaxSizeReached, "Share group %s is full with %d members: raise the nodes' group.share.max.size.", g.id, len(g.members))
	case e > joiningEpoch && e != m.epoch && e != m.previous:
		return nil, errorf(kerr.FencedMemberEpoch, "Member %s has epoch %d, not %d: it must rejoin.", req.MemberID, m.epoch, e)
	}
	return g, nil
}

// updateMember applies a heartbeat, and brings its sender to the group's epoch.
func (g *shareGroup) updateMember(req *kmsg.ShareGroupHeartbeatRequest, meta coord.Meta, topics coord.Catalog) {
	m := cmp.Or(g.members[req.MemberID], &shareMember{})
	g.members[req.MemberID] = m
	before := *m
	m.rack = cmp.Or(req.RackID, m.rack)
	m.clientID = meta.ClientID
	m.host = meta.ClientHost
	if req.SubscribedTopicNames != nil {
		m.topics = names(req.SubscribedTopicNames)
	}
	g.followTopics(topics, !slices.Equal(m.topics, before.topics))
	if m.epoch != g.epoch {
		m.epoch, m.previous = g.epoch, req.MemberEpoch
	}
	if value := m.encode(); !bytes.Equal(value, before.encode()) {
		g.env.stage(shareKey{kind: shareMemberKey, group: g.id, member: req.MemberID}.encode(), value)
	}
}

// followTopics gives each subscribed partition a state, and begins a new epoch if subscriptions
// or topics have changed.
func (g *shareGroup) followTopics(topics coord.Catalog, resubscribed bool) {
	if !resubscribed && g.seen == topics.Version() {
		return
	}
	g.seen = topics.Version()
	subscribed := sortedKeys(g.subscribers())
	for _, name := range subscribed {
		g.addStates(resolve(topics, false, name, [16]byte{}))
	}
	if hash := topicsHash(subscribed, topics); resubscribed || hash != g.hash {
		g.hash = hash
		g.bumpEpoch()
	}
}

func (g *shareGroup) assignment(member string, topics coord.Topics) *kmsg.ShareGroupHeartbeatResponseAssignment {
	if g.assigned == nil {
		g.assigned = assignShares(g.subscribers(), topics)
	}
	list := []kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{}
	for _, t := range byTopic(g.assigned[member]) {
		list = append(list, kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: t.id, Partitions: t.partitions})
	}
	return &kmsg.ShareGroupHeartbeatResponseAssignment{TopicPartitions: list}
}

// assignShares pairs each topic's members and partitions in turn, until all of both have had
// one. A topic continues where the last has stopped, so the extra partitions go round.
func assignShares(subscribers map[string][]string, topics coord.Topics) map[string]partitions {
	assigned, turn := map[string]partitions{}, 0
	for _, name := range sortedKeys(subscribers) {
		id, count, ok := topics.Topic(name)
		if !ok || count == 0 {
			continue
		}
		members := subscribers[name]
		for i := range max(int32(len(members)), count) {
			member := members[turn%len(members)]
			if assigned[member] == nil {
				assigned[member] = partitions{}
			}
			assigned[member][topicPartition{id, i % count}] = 0
			turn++
		}
	}
	return assigned
}
