package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

func (g *classicGroup) join(r coord.Request, req *kmsg.JoinGroupRequest) {
	switch {
	case !g.hasCapacity(req, g.env.cfg.MaxSize):
		g.reject(r, kerr.GroupMaxSizeReached)
	case !g.supports(req.ProtocolType, req.Protocols) && !g.isSoleMember(req):
		g.reject(r, kerr.InconsistentGroupProtocol)
	case req.MemberID == "":
		g.joinNew(r, req)
	default:
		g.rejoin(r, req)
	}
}

// hasCapacity reports whether the member fits. Existing and pending members always do.
func (g *classicState) hasCapacity(req *kmsg.JoinGroupRequest, maxSize int) bool {
	if req.InstanceID != nil && g.static[*req.InstanceID] != nil {
		return true
	}
	if _, ok := g.pending[req.MemberID]; ok || g.member(req.MemberID) != nil {
		return true
	}
	return len(g.members)+len(g.pending) < maxSize
}

// isSoleMember reports whether req is from the only member, which may change protocols.
func (g *classicState) isSoleMember(req *kmsg.JoinGroupRequest) bool {
	if len(g.members) != 1 {
		return false
	}
	m := g.members[0]
	return m.id == req.MemberID || m.instance != nil && req.InstanceID != nil && *m.instance == *req.InstanceID
}

// joinNew serves a join without a member ID.
func (g *classicGroup) joinNew(r coord.Request, req *kmsg.JoinGroupRequest) {
	if req.InstanceID != nil {
		id := g.env.memberID(*req.InstanceID)
		if old := g.static[*req.InstanceID]; old != nil {
			g.replaceStatic(old, id, r, req)
			return
		}
		g.addMember(id, r, req)
		return
	}
	id := g.env.memberID(r.Meta.ClientID)
	if req.Version >= 4 {
		g.pending[id] = struct{}{}
		g.setTimer(pendingTimer, id, millis(req.SessionTimeoutMillis))
		resp := joinResponse(r.Body)
		resp.MemberID, resp.ErrorCode = id, kerr.MemberIDRequired.Code
		g.reply(r, resp)
		return
	}
	g.addMember(id, r, req)
}

// rejoin serves a join with a member ID.
func (g *classicGroup) rejoin(r coord.Request, req *kmsg.JoinGroupRequest) {
	if _, ok := g.pending[req.MemberID]; ok && req.InstanceID == nil {
		g.clearPending(req.MemberID)
		g.addMember(req.MemberID, r, req)
		return
	}
	m, err := g.validate(req.MemberID, req.InstanceID)
	if err != nil {
		g.reject(r, err)
		return
	}
	same := sameProtocols(m.protocols, req.Protocols)
	g.update(m, r, req)
	switch {
	case g.state == CompletingRebalance && same:
		// The response was lost: repeat it in the same generation.
		g.replyJoined(m, r)
	case g.state == Stable && same && m.id != g.leader:
		g.replyJoined(m, r)
	default:
		// A rejoining leader triggers a rebalance, since only it sees topic changes.
		g.park(m, r)
		g.rebalance()
	}
}

// addMember adds a member and starts a rebalance.
func (g *classicGroup) addMember(id string, r coord.Request, req *kmsg.JoinGroupRequest) {
	m := &member{id: id, instance: req.InstanceID, isNew: true}
	g.add(m)
	g.update(m, r, req)
	g.park(m, r)
	g.renewSession(m)
	g.rebalance()
	if g.initialDeadline != 0 {
		g.extendInitialDelay()
	}
}

// replaceStatic gives a returning static member a new member ID. A stable group does not
// rebalance unless the selected protocol changes.
func (g *classicGroup) replaceStatic(old *member, id string, r coord.Request, req *kmsg.JoinGroupRequest) {
	g.failWaiting(old, kerr.FencedInstanceID)
	g.clearTimer(sessionTimer, old.id)
	oldID, wasLeader := old.id, g.leader == old.id
	m := old
	m.id = id
	if wasLeader {
		g.leader = id
	}
	g.update(m, r, req)
	g.renewSession(m)
	if g.state != Stable || g.selectProtocol() != g.protocol {
		g.park(m, r)
		g.rebalance()
		return
	}
	g.stageMetadata()
	g.flush()
	resp := g.joinResult(m, r)
	switch {
	case wasLeader && req.Version >= 9:
		resp.SkipAssignment = true
	case wasLeader:
		// An older client that learns it is the leader would compute a needless assignment.
		resp.LeaderID, resp.Members = oldID, []kmsg.JoinGroupResponseMember{}
	}
	g.reply(r, resp)
}

// update copies a join's fields to the member. A sole member also sets the protocol type.
func (g *classicState) update(m *member, r coord.Request, req *kmsg.JoinGroupRequest) {
	if len(g.members) == 1 {
		g.protocolType = req.ProtocolType
	}
	m.clientID, m.host = r.Meta.ClientID, r.Meta.ClientHost
	m.session = millis(req.SessionTimeoutMillis)
	m.rebalanceTimeout = m.session
	if req.Version >= 1 && req.RebalanceTimeoutMillis > 0 {
		m.rebalanceTimeout = millis(req.RebalanceTimeoutMillis)
	}
	m.protocols = req.Protocols
}

// park holds a JoinGroup until the join phase ends. It fails the member's previous one,
// which the client has abandoned.
func (g *classicGroup) park(m *member, r coord.Request) {
	if m.joining != nil {
		g.env.reply(nil, *m.joining, errorResponse(m.joining.Body, kerr.UnknownMemberID.Code))
	}
	m.joining = &r
}

// replyJoined responds to a JoinGroup with the current generation.
func (g *classicGroup) replyJoined(m *member, r coord.Request) {
	g.renewSession(m)
	g.reply(r, g.joinResult(m, r))
}

func (g *classicState) joinResult(m *member, r coord.Request) *kmsg.JoinGroupResponse {
	resp := joinResponse(r.Body)
	resp.Generation = g.generation
	resp.ProtocolType = new(g.protocolType)
	resp.Protocol = new(g.protocol)
	resp.LeaderID, resp.MemberID = g.leader, m.id
	if m.id != g.leader {
		return resp
	}
	for _, o := range g.members {
		jm := kmsg.NewJoinGroupResponseMember()
		jm.MemberID, jm.InstanceID = o.id, o.instance
		jm.ProtocolMetadata = o.metadata(g.protocol)
		resp.Members = append(resp.Members, jm)
	}
	return resp
}

func millis(ms int32) time.Duration { return time.Duration(ms) * time.Millisecond }
