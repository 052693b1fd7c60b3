package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// rebalance starts a rebalance, or completes the join phase if all members have joined.
func (g *classicGroup) rebalance() {
	if g.state == PreparingRebalance {
		g.tryCompleteJoin()
		return
	}
	if g.state == CompletingRebalance {
		g.dropAssignment()
	}
	g.clearTimer(syncTimer, "")
	first := g.state == Empty
	g.transitionTo(PreparingRebalance)
	if first && g.env.cfg.InitialDelay > 0 {
		g.initialDeadline = g.env.now + min(g.env.cfg.InitialDelayMax, g.rebalanceTimeout())
		g.extendInitialDelay()
		return
	}
	g.setTimer(rebalanceTimer, "", g.rebalanceTimeout())
	g.tryCompleteJoin()
}

// extendInitialDelay restarts the initial rebalance delay, up to initialDeadline.
func (g *classicGroup) extendInitialDelay() {
	g.setTimer(initialTimer, "", min(g.env.cfg.InitialDelay, g.initialDeadline-g.env.now))
}

// dropAssignment abandons a generation whose members have not synced.
func (g *classicGroup) dropAssignment() {
	for _, m := range g.members {
		m.assignment = nil
		if m.syncing != nil {
			g.reject(*m.syncing, kerr.RebalanceInProgress)
			m.syncing = nil
		}
	}
}

func (g *classicGroup) tryCompleteJoin() {
	if g.state == PreparingRebalance && g.initialDeadline == 0 && g.allJoined() {
		g.completeJoin()
	}
}

// completeJoin ends the join phase and starts the next generation. It removes dynamic
// members that did not rejoin; static members stay until their sessions expire.
func (g *classicGroup) completeJoin() {
	if g.state != PreparingRebalance {
		return
	}
	g.clearTimer(initialTimer, "")
	g.clearTimer(rebalanceTimer, "")
	for _, m := range slices.Clone(g.members) {
		if m.joining == nil && m.instance == nil {
			g.removeMember(m)
		}
	}
	if len(g.members) == 0 {
		g.becomeEmpty()
		return
	}
	if !g.electLeader() {
		// Only absent static members remain. Wait for one of them.
		g.setTimer(rebalanceTimer, "", g.rebalanceTimeout())
		return
	}
	g.generation++
	g.protocol = g.selectProtocol()
	g.transitionTo(CompletingRebalance)
	for _, m := range g.members {
		m.isNew = false
		m.needsSync = true
		m.assignment = nil
		if m.joining == nil {
			continue
		}
		r := *m.joining
		m.joining = nil
		g.replyJoined(m, r)
	}
	g.setTimer(syncTimer, "", g.rebalanceTimeout())
}

// electLeader ensures that the leader has rejoined. It returns false if no member has.
func (g *classicState) electLeader() bool {
	if m := g.member(g.leader); m != nil && m.joining != nil {
		return true
	}
	for _, m := range g.members {
		if m.joining != nil {
			g.leader = m.id
			return true
		}
	}
	return false
}

// becomeEmpty ends the generation after the last member has left.
func (g *classicGroup) becomeEmpty() {
	g.generation++
	g.protocol = ""
	g.leader = ""
	g.initialDeadline = 0
	g.clearTimer(syncTimer, "")
	g.transitionTo(Empty)
	if g.written || g.offsets.hasCommitted(g.id) {
		g.stageMetadata()
		g.flush()
	}
}

// renewSession restarts a member's session timer. A new member gets longer, because it
// cannot heartbeat until its first join completes.
func (g *classicGroup) renewSession(m *member) {
	d := m.session
	if m.isNew {
		d = max(d, g.env.cfg.NewMemberTimeout)
	}
	g.setTimer(sessionTimer, m.id, d)
}

func (g *classicGroup) sessionExpired(id string) {
	m := g.member(id)
	if m == nil || m.syncing != nil || m.joining != nil && !m.isNew {
		return // the pending response renews the session
	}
	g.removeMember(m)
	g.afterRemoval()
}

func (g *classicGroup) clearPending(id string) {
	delete(g.pending, id)
	g.clearTimer(pendingTimer, id)
}

// syncExpired removes members that joined but never sent SyncGroup. Otherwise a leader
// stuck in its assignor could block the group for as long as it heartbeats.
func (g *classicGroup) syncExpired() {
	removed := false
	for _, m := range slices.Clone(g.members) {
		if m.needsSync {
			g.removeMember(m)
			removed = true
		}
	}
	if removed {
		g.afterRemoval()
	}
}

// removeMember removes a member and fails its waiting requests.
func (g *classicGroup) removeMember(m *member) {
	g.failWaiting(m, kerr.UnknownMemberID)
	g.clearTimer(sessionTimer, m.id)
	g.remove(m)
}

func (g *classicGroup) failWaiting(m *member, reason error) {
	if m.joining != nil {
		g.reject(*m.joining, reason)
		m.joining = nil
	}
	if m.syncing != nil {
		g.reject(*m.syncing, reason)
		m.syncing = nil
	}
}

// afterRemoval rebalances the remaining members.
func (g *classicGroup) afterRemoval() {
	if g.state != Empty {
		g.rebalance()
	}
}
