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

// stage stages one of the group's records; see consumerKey.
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

// renewSession is a sign of life.
func (g *consumerGroup) renewSession(m *consumerMember) {
	session := g.times().Session
	if m.classic != nil {
		session = m.classic.session
	}
	g.setTimer(sessionTimer, m.id, session)
}

// times are those of a group's members.
func (g *consumerGroup) times() Times {
	var set Times
	if g.env.settings != nil {
		set = g.env.settings.GroupTimes(g.id)
	}
	return g.env.cfg.effective(set)
}

// consumerLeave serves a heartbeat with an epoch below 0: the member leaves, or with
// -2 a static one leaves for now and keeps its partitions for its session. franz-go
// sends -2 without the instance id; who the member is says its own id.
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

// leavingMember is the member that wants to leave.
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

// fence removes members, in which the rest of the group has a new epoch. Without the
// last member of the consumer protocol the group is one of the classic protocol.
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
		g.bumpEpoch() // the next heartbeat brings the topics to compare
		return
	}
	g.maybeBumpEpoch(true, g.env.latest)
}

// removeMember takes a member out. Its records go in the order in which Kafka's replay
// wants them gone.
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

// dropRegexes forgets the patterns that nobody subscribes to any more.
func (g *consumerGroup) dropRegexes() {
	for _, pattern := range sortedKeys(g.regexes) {
		if !slices.ContainsFunc(g.sortedIDs(), func(id string) bool { return g.members[id].regex == pattern }) {
			delete(g.regexes, pattern)
			g.stage(regexKey, pattern, nil)
			g.recheck = true
		}
	}
}

// expire is a deadline of a member that has passed: it has not been heard of
// for its session, or has not done in time what a rebalance asked of it.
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
	revokeTimer:     "partitions not given up within the rebalance timeout",
	rejoinTimer:     "not joined again within the rebalance timeout",
	memberSyncTimer: "not synced within the rebalance timeout",
}

// stageTombstones takes all records of the consumer protocol away. What is left is an
// empty classic group.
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
