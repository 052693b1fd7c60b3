package group

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// ConsumerGroupHeartbeat, versions 0-1 (KIP-848). 1: regex subscriptions and
// client-generated member IDs.
//
// Members use this one request to join, subscribe, revoke, receive partitions and leave.

func (c *Core) consumerHeartbeat(r coord.Request, req *kmsg.ConsumerGroupHeartbeatRequest) {
	if err := checkConsumerHeartbeat(req); err != nil {
		c.env.reply(nil, r, consumerErrorResponse(req, errorCode(err), err.Error()))
		return
	}
	var err error
	g := c.groups[req.Group]
	switch {
	case req.MemberEpoch >= joiningEpoch:
		err = c.routeHeartbeat(g, r, req)
	case g.consumer() != nil:
		err = g.consumer().consumerLeave(r, req)
	default:
		err = errorf(kerr.GroupIDNotFound, "Group %s is not a consumer group.", req.Group)
	}
	if err != nil {
		c.env.reply(g, r, consumerErrorResponse(req, errorCode(err), err.Error()))
	}
}

// checkConsumerHeartbeat runs the checks that need no group state.
func checkConsumerHeartbeat(req *kmsg.ConsumerGroupHeartbeatRequest) error {
	e := req.MemberEpoch
	bad := func(reason string) error { return errorf(kerr.InvalidRequest, "%s", reason) }
	switch {
	case req.MemberID == "" && (req.Version >= 1 || e > joiningEpoch || e < joiningEpoch):
		return bad("MemberId can't be empty.")
	case req.Group == "":
		return bad("GroupId can't be empty.")
	case req.InstanceID != nil && *req.InstanceID == "":
		return bad("InstanceId can't be empty.")
	case req.RackID != nil && *req.RackID == "":
		return bad("RackId can't be empty.")
	case e < staticLeaveEpoch:
		return bad("MemberEpoch is invalid.")
	case e == joiningEpoch && req.RebalanceTimeoutMillis < 0:
		return bad("RebalanceTimeoutMs must be provided in first request.")
	case e == joiningEpoch && (req.Topics == nil || len(req.Topics) > 0):
		return bad("TopicPartitions must be empty when (re-)joining.")
	case e == joiningEpoch && req.SubscribedTopicNames == nil && req.SubscribedTopicRegex == nil:
		return bad("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.")
	case req.ServerAssignor != nil && assignors[*req.ServerAssignor] == nil:
		return errorf(kerr.UnsupportedAssignor, "ServerAssignor %s is not supported. Supported assignors: %v.", *req.ServerAssignor, assignorNames)
	}
	return nil
}

// routeHeartbeat serves a member that joins or stays, creating or upgrading the group if
// needed. g may be nil. On error nothing has changed.
func (c *Core) routeHeartbeat(g *group, r coord.Request, req *kmsg.ConsumerGroupHeartbeatRequest) error {
	err := c.env.cfg.checkUpgrade(g, req.Group, req.MemberEpoch == joiningEpoch)
	if err != nil {
		return err
	}
	cg, owned := g.consumer(), ownedBy(req)
	if pattern := text(req.SubscribedTopicRegex); pattern != "" && (cg == nil || cg.regexes[pattern] == nil) {
		if err := checkRegex(pattern, c.env.catalog(r)); err != nil {
			return err
		}
	}
	if cg != nil {
		err = cg.checkMember(req, owned)
	} else {
		cg, err = c.group(req.Group).classic().upgrade(c.env.catalog(r))
	}
	if err == nil {
		cg.consumerHeartbeat(r, req, owned)
	}
	return err
}

// checkMember checks that the sender is a current member or may join.
func (g *consumerGroup) checkMember(req *kmsg.ConsumerGroupHeartbeatRequest, owned ownership) error {
	m := g.members[req.MemberID]
	joining := req.MemberEpoch == joiningEpoch
	if m == nil && len(g.members) >= g.env.cfg.MaxSize && g.staticMember(req.InstanceID) == nil {
		return errorf(kerr.GroupMaxSizeReached, "The consumer group has reached its maximum capacity of %d members.", g.env.cfg.MaxSize)
	}
	if req.InstanceID != nil {
		old := g.static[*req.InstanceID]
		switch {
		case old == nil && !joining:
			return errorf(kerr.UnknownMemberID, "Instance id %s is unknown.", *req.InstanceID)
		case old == nil || old.id == req.MemberID:
		case !joining:
			return errorf(kerr.FencedInstanceID, "Static member %s with instance id %s was fenced by member %s.", req.MemberID, *req.InstanceID, old.id)
		case old.classic == nil && old.epoch != staticLeaveEpoch:
			return errorf(kerr.UnreleasedInstanceID, "Static member %s with instance id %s cannot join the group because the instance id is owned by %s member.",
				req.MemberID, *req.InstanceID, old.id)
		}
	}
	if joining {
		return nil
	}
	if m == nil {
		return errorf(kerr.UnknownMemberID, "Member %s is not a member of group %s.", req.MemberID, req.Group)
	}
	switch e := req.MemberEpoch; {
	case e == m.epoch, e == m.previous && e < m.epoch && owned.within(m.assigned):
		return nil // the previous epoch means that a response was lost
	case e > m.epoch:
		return errorf(kerr.FencedMemberEpoch, "The consumer group member has a greater member epoch (%d) than the one known by the group coordinator (%d). "+
			"The member must abandon all its partitions and rejoin.", e, m.epoch)
	default:
		return errorf(kerr.FencedMemberEpoch, "The consumer group member has a smaller member epoch (%d) than the one known by the group coordinator (%d). "+
			"The member must abandon all its partitions and rejoin.", e, m.epoch)
	}
}

// ensureMember returns the member, creating it if needed. A joining member replaces a
// static member with the same instance ID.
func (g *consumerGroup) ensureMember(id string, instance *string, joining bool) *consumerMember {
	if m := g.members[id]; m != nil {
		if m.epoch == staticLeaveEpoch {
			m.epoch, m.previous = joiningEpoch, joiningEpoch // the same process came back
		}
		return m
	}
	if old := g.staticMember(instance); old != nil && joining {
		return g.replaceStatic(old, id)
	}
	m := newConsumerMember(id)
	g.members[id] = m
	return m
}

// replaceStatic replaces a static member. The new member inherits its partitions
// immediately, since the old process is gone.
func (g *consumerGroup) replaceStatic(old *consumerMember, id string) *consumerMember {
	target := g.target[old.id]
	m := newConsumerMember(id)
	m.memberMetadata = old.memberMetadata
	m.currentAssignment = currentAssignment{state: old.state, assigned: maps.Clone(old.assigned), revoking: maps.Clone(old.revoking)}
	g.removeMember(old)
	g.members[id] = m
	g.static[*m.instance] = m
	g.subscribe(m.topics, 1)
	g.stage(memberMetadataKey, id, memberMetadataValue(&m.memberMetadata))
	if target != nil {
		g.target[id] = target
		g.stage(memberTargetKey, id, targetValue(target))
	}
	g.setAssignment(m, m.currentAssignment)
	return m
}

// consumerHeartbeat applies a valid heartbeat, reconciles the member and responds.
func (g *consumerGroup) consumerHeartbeat(r coord.Request, req *kmsg.ConsumerGroupHeartbeatRequest, owned ownership) {
	id := req.MemberID
	if id == "" {
		id = g.env.uuid()
	}
	m := g.ensureMember(id, req.InstanceID, req.MemberEpoch == joiningEpoch)
	before := maps.Clone(m.assigned)
	g.clearTimer(rejoinTimer, m.id)
	g.clearTimer(memberSyncTimer, m.id)
	p := m.memberMetadata
	p.clientID = r.Meta.ClientID
	p.host = r.Meta.ClientHost
	p.classic = nil
	p.instance = cmp.Or(req.InstanceID, p.instance)
	p.rack = cmp.Or(req.RackID, p.rack)
	p.assignor = cmp.Or(req.ServerAssignor, p.assignor)
	if req.RebalanceTimeoutMillis >= 0 {
		p.rebalanceTimeout = millis(req.RebalanceTimeoutMillis)
	}
	if req.SubscribedTopicNames != nil {
		p.topics = names(req.SubscribedTopicNames)
	}
	if req.SubscribedTopicRegex != nil {
		p.regex = *req.SubscribedTopicRegex
	}
	topics := g.env.catalog(r)
	resubscribed := g.updateMember(m, p, topics, r.Meta)
	g.updateTarget(topics)
	g.reconcile(m, owned, resubscribed, topics)
	g.renewSession(m)
	g.flush()

	resp := req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	resp.MemberID, resp.MemberEpoch = &m.id, m.epoch
	resp.HeartbeatIntervalMillis = int32(g.times().Heartbeat.Milliseconds())
	full := req.RebalanceTimeoutMillis >= 0 && (req.SubscribedTopicNames != nil || req.SubscribedTopicRegex != nil) && req.Topics != nil
	if req.MemberEpoch == joiningEpoch || full || !m.assigned.sameKeys(before) {
		resp.Assignment = wireAssignment(m.assigned)
	}
	g.reply(r, resp)
}

// updateMember stores a member's metadata and bumps the group epoch if subscriptions or
// topics changed. It reports whether the member's subscription changed.
func (g *consumerGroup) updateMember(m *consumerMember, p memberMetadata, topics coord.Catalog, meta coord.Meta) (resubscribed bool) {
	resubscribed = !p.sameSubscription(&m.memberMetadata)
	bump := resubscribed || g.epoch == 0
	if !p.equal(&m.memberMetadata) {
		g.subscribe(m.topics, -1)
		m.memberMetadata = p
		g.subscribe(m.topics, 1)
		if m.instance != nil {
			g.static[*m.instance] = m
		}
		g.stage(memberMetadataKey, m.id, memberMetadataValue(&m.memberMetadata))
	}
	bump = g.updateRegexes(topics, meta) || bump
	g.maybeBumpEpoch(bump, topics)
	return resubscribed
}

// ownedBy returns the partitions that the heartbeat reports as owned.
func ownedBy(req *kmsg.ConsumerGroupHeartbeatRequest) ownership {
	if req.Topics == nil {
		return nil
	}
	owned := ownership{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			owned[topicPartition{t.TopicID, p}] = struct{}{}
		}
	}
	return owned
}

func wireAssignment(p partitions) *kmsg.ConsumerGroupHeartbeatResponseAssignment {
	a := kmsg.NewConsumerGroupHeartbeatResponseAssignment()
	a.Topics = []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{}
	for _, t := range byTopic(p) {
		wt := kmsg.NewConsumerGroupHeartbeatResponseAssignmentTopic()
		wt.TopicID, wt.Partitions = t.id, slices.Clone(t.partitions)
		a.Topics = append(a.Topics, wt)
	}
	return &a
}
