package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// rebalance begins a rebalance, or goes on with one if the last missing member has
// just come.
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

// extendInitialDelay starts the quiet time before a first rebalance again.
func (g *classicGroup) extendInitialDelay() {
	g.setTimer(initialTimer, "", min(g.env.cfg.InitialDelay, g.initialDeadline-g.env.now))
}

// dropAssignment gives up a generation whose members have not synced.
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

// completeJoin ends the wait for members: those that came form the next generation,
// dynamic members that did not are out. Static members stay as long as their
// sessions do.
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
		// Only static members that are away. Wait for one of them.
		g.setTimer(rebalanceTimer, "", g.rebalanceTimeout())
		return
	}
	g.generation++
	g.protocol = g.selectProtocol()
	g.transitionTo(CompletingRebalance)
	for _, m := range g.members {
		m.isNew, m.needsSync, m.assignment = false, true, nil
		if m.joining == nil {
			continue
		}
		r := *m.joining
		m.joining = nil
		g.replyJoined(m, r)
	}
	g.setTimer(syncTimer, "", g.rebalanceTimeout())
}

// electLeader makes sure that the leader is a member that waits for the generation,
// and reports whether there is one.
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

// becomeEmpty ends the last generation of a group that everybody has left.
func (g *classicGroup) becomeEmpty() {
	g.generation++
	g.protocol, g.leader, g.initialDeadline = "", "", 0
	g.clearTimer(syncTimer, "")
	g.transitionTo(Empty)
	if g.written || g.offsets.hasCommitted(g.id) {
		g.stageMetadata()
		g.flush()
	}
}

// renewSession is a sign of life. A new member cannot give another before its first
// rebalance is over, so it gets longer.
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
		return // what it waits for ends with a new deadline
	}
	g.removeMember(m)
	g.afterRemoval()
}

func (g *classicGroup) clearPending(id string) {
	delete(g.pending, id)
	g.clearTimer(pendingTimer, id)
}

// syncExpired removes the members that took part in a rebalance and never asked for
// what it gave them. Without that, a leader that hangs in its assignor would stop the
// group for as long as it sends heartbeats.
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

// removeMember takes a member out and tells whoever waits in its name why.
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

// afterRemoval lets the rest of the group share what the member had.
func (g *classicGroup) afterRemoval() {
	if g.state != Empty {
		g.rebalance()
	}
}
