package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// consumerGroup runs the consumer protocol (KIP-848) on a consumerState.
type consumerGroup struct {
	*group
	*consumerState
}

// stage adds one of the group's records to the batch; see consumerKey.
func (g *consumerGroup) stage(kind int16, subkey string, value []byte) {
	g.env.stage(consumerKey(kind, g.id, subkey), value)
}

func (g *consumerGroup) startTimers() {
	for _, id := range g.sortedIDs() {
		m := g.members[id]
		g.renewSession(m)
		if m.classic == nil && m.state == memberUnrevoked {
			g.setTimer(revokeTimer, m.id, m.rebalanceTimeout)
		}
	}
}

// renewSession restarts a member's session timer.
func (g *consumerGroup) renewSession(m *consumerMember) {
	session := g.times().Session
	if m.classic != nil {
		session = m.classic.session
	}
	g.setTimer(sessionTimer, m.id, session)
}

// times returns the group's session timeout and heartbeat interval.
func (g *consumerGroup) times() Times {
	var set Times
	if g.env.settings != nil {
		set = g.env.settings.GroupTimes(g.id)
	}
	return g.env.cfg.effective(set)
}

// consumerLeave serves a heartbeat with a negative epoch. With -2, a static member leaves
// temporarily and keeps its partitions until its session expires. franz-go sends -2
// without the instance ID, so the member ID must suffice.
func (g *consumerGroup) consumerLeave(r coord.Request, req *kmsg.ConsumerGroupHeartbeatRequest) error {
	m, err := g.leavingMember(req)
	if err != nil {
		return err
	}
	if req.MemberEpoch == staticLeaveEpoch {
		next := m.currentAssignment
		next.epoch, next.revoking = staticLeaveEpoch, partitions{}
		g.setAssignment(m, next)
	} else {
		g.fence(m)
	}
	g.flush()
	resp := req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	resp.MemberID, resp.MemberEpoch = &req.MemberID, req.MemberEpoch
	g.reply(r, resp)
	return nil
}

// leavingMember validates a leave request and returns its member.
func (cg *consumerState) leavingMember(req *kmsg.ConsumerGroupHeartbeatRequest) (*consumerMember, error) {
	m := cg.members[req.MemberID]
	if req.InstanceID != nil {
		static := cg.static[*req.InstanceID]
		switch {
		case static == nil:
			return nil, errorf(kerr.UnknownMemberID, "Instance id %s is unknown.", *req.InstanceID)
		case static != m:
			return nil, errorf(kerr.FencedInstanceID, "Static member %s with instance id %s was fenced by member %s.", req.MemberID, *req.InstanceID, static.id)
		}
	}
	switch {
	case m == nil:
		return nil, errorf(kerr.UnknownMemberID, "Member %s is not a member of group %s.", req.MemberID, req.Group)
	case req.MemberEpoch == staticLeaveEpoch && m.instance == nil:
		return nil, errorf(kerr.InvalidRequest, "InstanceId can't be null.")
	}
	return m, nil
}

// fence removes members and bumps the group epoch. If only classic members remain, it
// downgrades the group.
func (g *consumerGroup) fence(members ...*consumerMember) {
	if len(members) == 0 {
		return
	}
	if g.shouldDowngrade(members) {
		g.downgrade(members).rebalance()
		return
	}
	for _, m := range members {
		g.removeMember(m)
	}
	g.dropRegexes()
	if _, unknown := g.env.latest.(emptyCatalog); unknown {
		g.bumpEpoch() // the next heartbeat refreshes the metadata hash
		return
	}
	g.maybeBumpEpoch(true, g.env.latest)
}

// removeMember removes a member. Kafka's replay requires this order of tombstones.
func (g *consumerGroup) removeMember(m *consumerMember) {
	g.clearMemberTimers(m)
	g.release(m)
	g.subscribe(m.topics, -1)
	delete(g.members, m.id)
	delete(g.target, m.id)
	if m.instance != nil && g.static[*m.instance] == m {
		delete(g.static, *m.instance)
	}
	for _, kind := range []int16{currentAssignmentKey, memberTargetKey, memberMetadataKey} {
		g.stage(kind, m.id, nil)
	}
}

func (g *consumerGroup) clearMemberTimers(m *consumerMember) {
	for _, kind := range []timerKind{sessionTimer, revokeTimer, rejoinTimer, memberSyncTimer} {
		g.clearTimer(kind, m.id)
	}
}

// dropRegexes deletes the patterns that have no subscribers.
func (g *consumerGroup) dropRegexes() {
	for _, pattern := range sortedKeys(g.regexes) {
		if !slices.ContainsFunc(g.sortedIDs(), func(id string) bool { return g.members[id].regex == pattern }) {
			delete(g.regexes, pattern)
			g.stage(regexKey, pattern, nil)
			g.recheck = true
		}
	}
}

// expire fences a member that missed its session or rebalance timeout.
func (g *consumerGroup) expire(key timerKey) {
	m := g.members[key.member]
	if m == nil || key.kind == revokeTimer && m.state != memberUnrevoked {
		return
	}
	g.env.notify(MemberExpired{Group: g.id, Member: m.id, Reason: expiryReasons[key.kind]})
	g.fence(m)
	g.flush()
}

var expiryReasons = map[timerKind]string{
	sessionTimer:    "no heartbeat within the session timeout",
	revokeTimer:     "partitions not revoked within the rebalance timeout",
	rejoinTimer:     "no JoinGroup within the rebalance timeout",
	memberSyncTimer: "no SyncGroup within the rebalance timeout",
}

func (g *consumerGroup) stageTombstones() {
	ids := g.sortedIDs()
	for _, kind := range []int16{currentAssignmentKey, memberTargetKey} {
		for _, id := range ids {
			g.stage(kind, id, nil)
		}
	}
	if g.targetEpoch != 0 {
		g.stage(targetEpochKey, "", nil)
	}
	for _, id := range ids {
		g.stage(memberMetadataKey, id, nil)
	}
	for _, pattern := range sortedKeys(g.regexes) {
		g.stage(regexKey, pattern, nil)
	}
	if g.legacy {
		g.stage(partitionMetadataKey, "", nil)
	}
	g.stage(groupEpochKey, "", nil)
}
