package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// classicGroup runs the classic protocol: all members rejoin, the leader computes the
// assignment, and SyncGroup distributes it.
type classicGroup struct {
	*group
	classicState
}

func (g *classicGroup) startTimers() {
	for _, m := range g.members {
		g.renewSession(m)
	}
}

func (g *classicGroup) expire(key timerKey) {
	switch key.kind {
	case sessionTimer:
		g.sessionExpired(key.member)
	case pendingTimer:
		g.clearPending(key.member)
		g.tryCompleteJoin()
	case rebalanceTimer, initialTimer:
		g.initialDeadline = 0
		g.completeJoin()
	case syncTimer:
		g.syncExpired()
	}
}

func (g *classicGroup) heartbeat(req *kmsg.HeartbeatRequest) error {
	m, err := g.validate(req.MemberID, req.InstanceID)
	switch {
	case err != nil:
		return err
	case req.Generation != g.generation:
		return kerr.IllegalGeneration
	}
	g.renewSession(m)
	if g.state == PreparingRebalance {
		return kerr.RebalanceInProgress
	}
	return nil
}

// validateCommit also counts a member's commit as a heartbeat.
func (g *classicGroup) validateCommit(_ coord.Request, req *kmsg.OffsetCommitRequest) error {
	m, err := g.checkCommit(req.MemberID, req.InstanceID, req.Generation, false)
	if m != nil {
		g.renewSession(m)
	}
	return err
}

func (g *classicGroup) stageTombstones() {
	if g.written {
		g.env.stage(metadataKey(g.id), nil)
	}
}

func (g *classicGroup) transitionTo(s State) {
	g.state, g.stateMs = s, g.env.wall()
}

func (g *classicGroup) sync(r coord.Request, req *kmsg.SyncGroupRequest) {
	m, err := g.validateSync(req)
	if err != nil {
		g.reject(r, err)
		return
	}
	if m.syncing != nil {
		g.reject(*m.syncing, kerr.RebalanceInProgress)
		m.syncing = nil
	}
	m.needsSync = false
	if g.state == Stable {
		g.replySync(m, r)
		return
	}
	m.syncing = &r
	if m.id == g.leader {
		g.assign(req.GroupAssignment)
	}
}

func (g *classicState) validateSync(req *kmsg.SyncGroupRequest) (*member, error) {
	m, err := g.validate(req.MemberID, req.InstanceID)
	switch {
	case err != nil:
		return nil, err
	case req.Generation > g.generation:
		// A crash between the join and the first sync lost this generation. Kafka returns
		// ILLEGAL_GENERATION, which clients surface to the application.
		return nil, kerr.RebalanceInProgress
	case req.Generation != g.generation:
		return nil, kerr.IllegalGeneration
	case req.ProtocolType != nil && *req.ProtocolType != g.protocolType,
		req.Protocol != nil && *req.Protocol != g.protocol:
		return nil, kerr.InconsistentGroupProtocol
	case g.state == PreparingRebalance:
		return nil, kerr.RebalanceInProgress
	}
	return m, nil
}

// assign stores the leader's assignment and makes the group stable. Members that the
// leader omits get an empty assignment.
func (g *classicGroup) assign(parts []kmsg.SyncGroupRequestGroupAssignment) {
	for _, m := range g.members {
		m.assignment = []byte{}
	}
	for _, p := range parts {
		if m := g.member(p.MemberID); m != nil {
			m.assignment = p.MemberAssignment
		}
	}
	g.transitionTo(Stable)
	g.stageMetadata()
	g.flush()
	for _, m := range g.members {
		if m.syncing != nil {
			g.replySync(m, *m.syncing)
			m.syncing = nil
		}
	}
}

// replySync responds to a SyncGroup with the member's assignment.
func (g *classicGroup) replySync(m *member, r coord.Request) {
	g.renewSession(m)
	resp := r.Body.ResponseKind().(*kmsg.SyncGroupResponse)
	resp.ProtocolType, resp.Protocol = new(g.protocolType), new(g.protocol)
	resp.MemberAssignment = append([]byte{}, m.assignment...)
	g.reply(r, resp)
}

func (g *classicGroup) leave(leaving []kmsg.LeaveGroupRequestMember) []error {
	errs := make([]error, len(leaving))
	for i, l := range leaving {
		errs[i] = g.leaveOne(l)
	}
	if slices.Contains(errs, nil) {
		g.afterRemoval()
	}
	return errs
}

func (g *classicGroup) leaveOne(l kmsg.LeaveGroupRequestMember) error {
	if _, ok := g.pending[l.MemberID]; ok && l.InstanceID == nil {
		g.clearPending(l.MemberID)
		return nil
	}
	if l.InstanceID != nil && l.MemberID == "" && g.static[*l.InstanceID] != nil {
		l.MemberID = g.static[*l.InstanceID].id // an administrator names only the instance
	}
	m, err := g.validate(l.MemberID, l.InstanceID)
	if err == nil {
		g.removeMember(m)
	}
	return err
}
