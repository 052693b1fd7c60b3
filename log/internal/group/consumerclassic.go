package group

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// This file serves classic members of a consumer group. A Heartbeat response tells the
// member to rejoin, JoinGroup reports its owned partitions, and SyncGroup returns its
// assignment. It is never the leader and waits for no other member. Each join is one
// reconciliation step, and the generation is the member epoch.

// join converts an empty group to the classic protocol. A group with members stays a
// consumer group and gains a classic member.
func (g *consumerGroup) join(r coord.Request, req *kmsg.JoinGroupRequest) {
	switch {
	case !g.empty():
		g.joinClassicMember(r, req)
	case req.MemberID != "":
		g.reject(r, kerr.UnknownMemberID)
	default:
		g.stageTombstones()
		g.flush()
		g.resetToClassic().join(r, req)
	}
}

func (g *consumerGroup) joinClassicMember(r coord.Request, req *kmsg.JoinGroupRequest) {
	sub, err := g.checkClassicJoin(req)
	if err != nil {
		g.reject(r, err)
		return
	}
	if req.MemberID == "" && req.InstanceID == nil && req.Version >= 4 {
		resp := joinResponse(req)
		resp.MemberID, resp.ErrorCode = g.env.memberID(r.Meta.ClientID), kerr.MemberIDRequired.Code
		g.reply(r, resp)
		return
	}
	if old := g.lastConsumer(req); old != nil {
		// The join replaces the last consumer protocol member.
		g.downgrade([]*consumerMember{old}).joinNew(r, req)
		return
	}
	m := g.ensureClassicMember(r, req)
	topics := g.env.catalog(r)
	p := m.memberMetadata
	p.clientID = r.Meta.ClientID
	p.host = r.Meta.ClientHost
	p.topics = names(sub.Topics)
	p.regex = ""
	p.assignor = nil
	p.instance, p.rack = cmp.Or(req.InstanceID, p.instance), cmp.Or(sub.Rack, p.rack)
	p.classic = &classicMetadata{millis(req.SessionTimeoutMillis), req.Protocols}
	p.rebalanceTimeout = p.classic.session
	if req.Version >= 1 && req.RebalanceTimeoutMillis > 0 {
		p.rebalanceTimeout = millis(req.RebalanceTimeoutMillis)
	}
	resubscribed := g.updateMember(m, p, topics, r.Meta)
	g.updateTarget(topics)
	g.reconcile(m, ownedPartitions(sub, topics), resubscribed, topics)
	g.renewSession(m)
	g.clearTimer(revokeTimer, m.id)
	g.clearTimer(rejoinTimer, m.id)
	g.setTimer(memberSyncTimer, m.id, m.rebalanceTimeout)
	g.flush()
	resp := joinResponse(req)
	resp.Generation, resp.MemberID = m.epoch, m.id
	resp.ProtocolType = new(consumerProtocol)
	resp.Protocol = new(p.classic.protocol())
	g.reply(r, resp)
}

// checkClassicJoin validates a JoinGroup and returns its subscription.
func (g *consumerGroup) checkClassicJoin(req *kmsg.JoinGroupRequest) (sub kmsg.ConsumerMemberMetadata, err error) {
	m := g.members[req.MemberID]
	old := g.staticMember(req.InstanceID)
	switch {
	case m == nil && old == nil && len(g.members) >= g.env.cfg.MaxSize:
		return sub, kerr.GroupMaxSizeReached
	case req.ProtocolType != consumerProtocol || !g.supportsClassic(req):
		return sub, kerr.InconsistentGroupProtocol
	case sub.ReadFrom(req.Protocols[0].Metadata) != nil:
		return sub, kerr.InconsistentGroupProtocol
	case req.InstanceID == nil || req.MemberID == "":
	case old == nil:
		return sub, kerr.UnknownMemberID
	case old.id != req.MemberID:
		return sub, kerr.FencedInstanceID
	}
	return sub, nil
}

// supportsClassic reports whether the member shares a protocol with all other classic
// members, which a downgrade requires.
func (cg *consumerState) supportsClassic(req *kmsg.JoinGroupRequest) bool {
	return slices.ContainsFunc(req.Protocols, func(p kmsg.JoinGroupRequestProtocol) bool {
		for _, m := range cg.members {
			if m.classic != nil && m.id != req.MemberID && !hasProtocol(m.classic.protocols, p.Name) {
				return false
			}
		}
		return true
	})
}

// lastConsumer returns the static member that the join replaces if it is the last consumer
// protocol member, or nil.
func (cg *consumerState) lastConsumer(req *kmsg.JoinGroupRequest) *consumerMember {
	if req.InstanceID == nil || req.MemberID != "" {
		return nil
	}
	old := cg.static[*req.InstanceID]
	if old == nil || old.classic != nil || cg.classicMembers() != len(cg.members)-1 || len(cg.members) == 1 {
		return nil
	}
	return old
}

// ensureClassicMember returns the joining member, creating it if needed. It replaces a
// static member with the same instance ID.
func (g *consumerGroup) ensureClassicMember(r coord.Request, req *kmsg.JoinGroupRequest) *consumerMember {
	id := req.MemberID
	if id == "" {
		id = g.env.memberID(*cmp.Or(req.InstanceID, &r.Meta.ClientID))
	}
	return g.ensureMember(id, req.InstanceID, true)
}

// ownedPartitions returns the partitions that the member reports as owned. Eager members
// revoke all partitions before they join.
func ownedPartitions(sub kmsg.ConsumerMemberMetadata, topics coord.Topics) ownership {
	owned := ownership{}
	for _, t := range sub.OwnedPartitions {
		if id, _, ok := topics.Topic(t.Topic); ok {
			for _, p := range t.Partitions {
				owned[topicPartition{id, p}] = struct{}{}
			}
		}
	}
	return owned
}

// classicMember returns a classic member after validating its instance and generation.
func (cg *consumerState) classicMember(id string, instance *string, generation int32) (*consumerMember, error) {
	m := cg.members[id]
	if instance != nil {
		static := cg.static[*instance]
		switch {
		case static == nil:
			return nil, kerr.UnknownMemberID
		case static != m:
			return nil, kerr.FencedInstanceID
		}
	}
	switch {
	case m == nil || m.classic == nil:
		return nil, kerr.UnknownMemberID
	case generation != m.epoch:
		return nil, kerr.IllegalGeneration
	}
	return m, nil
}

// startRejoinTimer sets the member's deadline to rejoin, unless it has one.
func (g *consumerGroup) startRejoinTimer(m *consumerMember) {
	if !g.env.timers.Has(timerKey{rejoinTimer, g.id, m.id}) {
		g.setTimer(rejoinTimer, m.id, m.rebalanceTimeout)
	}
}

func (g *consumerGroup) sync(r coord.Request, req *kmsg.SyncGroupRequest) {
	resp := req.ResponseKind().(*kmsg.SyncGroupResponse)
	resp.MemberAssignment = []byte{}
	m, err := g.classicMember(req.MemberID, req.InstanceID, req.Generation)
	switch {
	case err != nil:
	case req.ProtocolType != nil && *req.ProtocolType != consumerProtocol,
		req.Protocol != nil && *req.Protocol != m.classic.protocol():
		err = kerr.InconsistentGroupProtocol
	case g.epoch > m.epoch && m.state != memberUnrevoked:
		g.startRejoinTimer(m)
		err = kerr.RebalanceInProgress
	default:
		g.clearTimer(memberSyncTimer, m.id)
		g.renewSession(m)
		resp.ProtocolType = new(consumerProtocol)
		resp.Protocol = new(m.classic.protocol())
		resp.MemberAssignment = assignmentBytes(m.assigned, m.classic.protocols[0].Metadata, g.env.catalog(r))
	}
	resp.ErrorCode = errorCode(err)
	g.reply(r, resp)
}

// heartbeat tells the member to rejoin if the group epoch has advanced, it has partitions
// to revoke, or the partitions that it waits for have been released.
func (g *consumerGroup) heartbeat(req *kmsg.HeartbeatRequest) error {
	m, err := g.classicMember(req.MemberID, req.InstanceID, req.Generation)
	if err != nil {
		return err
	}
	g.renewSession(m)
	if m.epoch < g.epoch || m.state == memberUnrevoked || m.state == memberUnreleased && !g.awaitsRelease(m) {
		g.startRejoinTimer(m)
		return kerr.RebalanceInProgress
	}
	return nil
}

// awaitsRelease reports whether another member still owns part of m's target.
func (cg *consumerState) awaitsRelease(m *consumerMember) bool {
	for tp := range cg.target[m.id] {
		if !m.assigned.has(tp) && !cg.free(tp, m) {
			return true
		}
	}
	return false
}

// leave removes members of either protocol.
func (g *consumerGroup) leave(leaving []kmsg.LeaveGroupRequestMember) []error {
	errs := make([]error, len(leaving))
	var gone []*consumerMember
	seen := map[*consumerMember]bool{}
	for i, l := range leaving {
		m := g.members[l.MemberID]
		if l.InstanceID != nil {
			static := g.static[*l.InstanceID]
			switch {
			case static == nil:
				m = nil
			case l.MemberID != "" && static != m:
				errs[i] = kerr.FencedInstanceID
				continue
			default:
				m = static
			}
		}
		if m == nil || seen[m] {
			errs[i] = kerr.UnknownMemberID
			continue
		}
		seen[m] = true
		gone = append(gone, m)
	}
	g.fence(gone...)
	g.flush()
	return errs
}
