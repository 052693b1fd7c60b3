package quorum

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

const (
	// SilenceTicks is the silence after which a member counts as unreachable.
	SilenceTicks = 2 * ElectionTicks
	// turnTicks separates the early campaigns of two voters, so that they do not split the vote.
	turnTicks = 2
)

// contacts is a Member's clock, in ticks, and when it last heard from the others.
type contacts struct {
	now      int
	heard    map[uint64]int // any sign of life
	answered map[uint64]int // a response, which proves that both directions work
	led      int            // a message from a leader

	// The tick and term at which the leader's process was found dead.
	vacantSince int
	vacantTerm  uint64
}

func (c *contacts) received(msg *raftpb.Message) {
	c.heard[msg.GetFrom()] = c.now
	switch msg.GetType() {
	case raftpb.MsgAppResp, raftpb.MsgHeartbeatResp:
		c.answered[msg.GetFrom()] = c.now
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
		c.led = c.now
	}
}

func (c *contacts) reachable(id uint64) bool {
	at, ok := c.heard[id]
	return ok && c.now-at <= SilenceTicks
}

func (c *contacts) answers(id uint64) bool {
	at, ok := c.answered[id]
	return ok && c.now-at <= ElectionTicks && c.reachable(id)
}

// Heard reports a sign of life from another member. Raft's followers never talk to each other.
func (m *Member) Heard(raftID uint64) { m.contacts.heard[raftID] = m.contacts.now }

// Refused reports that a member's address refuses connections. If that member leads, an
// election starts without the usual timeout. A false report is harmless, because voters that
// still hear the leader ignore the campaign.
func (m *Member) Refused(raftID uint64) {
	delete(m.contacts.heard, raftID)
	if s := m.raw.BasicStatus(); s.Lead == raftID {
		_ = m.raw.ForgetLeader() // never fails
		m.contacts.vacantSince, m.contacts.vacantTerm = m.contacts.now, s.HardState.GetTerm()
	}
}

// watchLeader reacts to a silent or dead leader. It runs once per tick.
func (m *Member) watchLeader() {
	s, c := m.raw.BasicStatus(), &m.contacts
	if s.RaftState == raft.StateFollower && c.now-c.led > SilenceTicks {
		_ = m.raw.ForgetLeader() // a learner never campaigns, so it would trust a lost leader forever
	}
	waited := c.now - c.vacantSince - 1
	if s.Lead != raft.None || s.HardState.GetTerm() != c.vacantTerm || waited >= ElectionTicks {
		return
	}
	// The survivors take turns: the first one's log may be too short to win.
	survivors := slices.DeleteFunc(slices.Clone(m.Voters()), func(id uint64) bool { return id != m.opts.RaftID && !c.reachable(id) })
	if turn := slices.Index(survivors, m.opts.RaftID); turn >= 0 && waited%(len(survivors)*turnTicks) == turn*turnTicks {
		_ = m.raw.Campaign() // never fails
	}
}
