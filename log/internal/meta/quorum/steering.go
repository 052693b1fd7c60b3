package quorum

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

const (
	// maxVoters survive two failures. More would only slow down commits.
	maxVoters = 5
	// maxLagEntries is how far behind the commit index a member still counts as caught up.
	maxLagEntries = 16
	// transferTicks separates two attempts to transfer leadership, each of which can block
	// proposals for ElectionTicks.
	transferTicks = 3 * ElectionTicks
)

// steering makes raft's configuration follow the Node records. It runs on the leader, one
// change at a time, and derives each step from the image, so a new leader simply continues.
//
//  1. Every node enters as a learner and leaves as a learner. It is turned away only after the
//     change that took its vote has committed.
//  2. There are 1, 3 or 5 voters, and they change in one joint step. With two voters, either
//     failure would stop the cluster.
//  3. Only a live, caught-up learner with an unfenced broker is promoted, and only a
//     configuration with a live majority is proposed.
//  4. A leader does not complete its own demotion, but transfers leadership first. Otherwise it
//     could hold the longest log, refuse its vote and be unable to campaign.
type steering struct {
	since        int  // the tick at which this member became the leader
	changing     bool // a proposed configuration is not applied yet
	nextTransfer int  // the earliest tick for a transfer
	stopping     bool // see Member.HandOver
}

// seat is what the leader knows about one node.
type seat struct {
	raftID uint64
	rack   string
	match  uint64

	member, voter, leader bool // in raft's configuration
	removed               bool // retired, or lost in a recovery
	live, caughtUp        bool
	away                  bool // silent for MemberOptions.ReplaceAfterTicks
	fit                   bool // its broker is in service and means to stay
	yields                bool // its broker is stopping, retiring or has a bad disk or clock
}

func (s seat) ready() bool { return s.live && s.caughtUp && s.fit }

// HandOver makes the member transfer its leadership and accept no transfer, before a shutdown.
func (m *Member) HandOver() { m.steering.stopping, m.steering.nextTransfer = true, 0 }

// steer proposes the next configuration or starts a transfer of leadership, if one is due.
func (m *Member) steer() {
	st := &m.steering
	if !m.leading || st.changing || m.image.Roster().ByRaftID(m.opts.RaftID) == nil || m.raw.BasicStatus().LeadTransferee != raft.None {
		return
	}
	seats := m.seats()
	self := seats[slices.IndexFunc(seats, func(s seat) bool { return s.leader })]
	must := st.stopping || !self.voter
	if to := successor(seats, must); to != raft.None && (must || self.yields) && m.contacts.now >= st.nextTransfer {
		st.nextTransfer = m.contacts.now + transferTicks
		m.raw.TransferLeader(to)
		return
	}
	var change *raftpb.ConfChangeV2
	switch {
	case !self.voter:
	case len(m.conf.GetVotersOutgoing()) > 0:
		change = new(raftpb.ConfChangeV2) // leaves the joint configuration
	default:
		change = learnerChange(seats, m.image.Index())
		// A new leader first listens, or it would take live nodes for dead.
		settled := m.contacts.now-st.since >= ElectionTicks || !slices.ContainsFunc(seats, func(s seat) bool { return s.member && !s.live })
		if change == nil && settled && !st.stopping {
			change = voterChange(seats)
		}
	}
	st.changing = change != nil && m.raw.ProposeConfChange(change) == nil
}

// seats describes every node in id order.
func (m *Member) seats() []seat {
	matches := m.matches()
	var seats []seat
	for node, n := range m.image.Roster().All() {
		id := n.Directory.RaftID()
		s := seat{raftID: id, voter: slices.Contains(m.Voters(), id), leader: id == m.opts.RaftID,
			removed: m.image.Retired(node) || m.image.Roster().Lost(node)}
		s.match, s.member = matches[id]
		s.live = s.leader || m.contacts.answers(id)
		s.caughtUp = s.match > 0 && s.match+maxLagEntries >= m.image.Index()
		s.away = !s.live && m.contacts.now-max(m.contacts.answered[id], m.steering.since) >= m.opts.ReplaceAfterTicks
		if b := m.image.Broker(node); b != nil {
			s.rack, s.yields = b.Rack, b.Draining || b.Retiring || b.Impaired || b.Skewed
			s.fit = !b.Fenced && !s.yields
		}
		seats = append(seats, s)
	}
	return seats
}

// matches returns every member's last replicated index. Only the leader's numbers are current.
func (m *Member) matches() map[uint64]uint64 {
	matches := map[uint64]uint64{}
	m.raw.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) { matches[id] = p.Match })
	return matches
}

// successor returns the best voter to lead next, or raft.None. If the leader must go, any live
// voter will do.
func successor(seats []seat, must bool) uint64 {
	var best seat
	for _, s := range seats {
		if s.voter && !s.leader && (s.ready() || must && s.live) && cmp.Or(prefer(s.ready(), best.ready()), cmp.Compare(best.match, s.match)) < 0 {
			best = s
		}
	}
	return best.raftID
}

// learnerChange adds a new node or drops a removed learner, or returns nil. A live learner
// first receives the log up to applied, which includes its removal.
func learnerChange(seats []seat, applied uint64) *raftpb.ConfChangeV2 {
	for _, s := range seats {
		switch {
		case !s.member && !s.removed:
			return &raftpb.ConfChangeV2{Changes: []*raftpb.ConfChangeSingle{s.change(raftpb.ConfChangeAddLearnerNode)}}
		case s.member && s.removed && !s.voter && (!s.live || s.match >= applied):
			return &raftpb.ConfChangeV2{Changes: []*raftpb.ConfChangeSingle{s.change(raftpb.ConfChangeRemoveNode)}}
		}
	}
	return nil
}

// voterChange enters the joint configuration that leads to the best voters, or returns nil.
func voterChange(seats []seat) *raftpb.ConfChangeV2 {
	voters := chooseVoters(seats)
	var changes []*raftpb.ConfChangeSingle
	for _, s := range seats {
		switch chosen := slices.Contains(voters, s.raftID); {
		case chosen && !s.voter:
			changes = append(changes, s.change(raftpb.ConfChangeAddNode))
		case !chosen && s.voter:
			changes = append(changes, s.change(raftpb.ConfChangeAddLearnerNode))
		}
	}
	if len(voters) == 0 || len(changes) == 0 {
		return nil
	}
	return &raftpb.ConfChangeV2{Transition: raftpb.ConfChangeTransitionJointExplicit.Enum(), Changes: changes}
}

func (s seat) change(t raftpb.ConfChangeType) *raftpb.ConfChangeSingle {
	return &raftpb.ConfChangeSingle{Type: t.Enum(), NodeId: new(s.raftID)}
}

// chooseVoters returns the largest odd set of voters and ready learners, spread over the racks
// with as few changes as possible. It returns nil if that set has no live majority.
func chooseVoters(seats []seat) []uint64 {
	candidates := slices.DeleteFunc(slices.Clone(seats), func(s seat) bool { return s.removed || !s.voter && !s.ready() })
	size := min(len(candidates), maxVoters)
	if size%2 == 0 {
		size--
	}
	var voters []uint64
	live, inRack := 0, map[string]int{}
	for range size {
		best := slices.MinFunc(candidates, func(a, b seat) int {
			return cmp.Or(prefer(!a.away, !b.away), cmp.Compare(inRack[a.rack], inRack[b.rack]),
				prefer(a.voter, b.voter), prefer(a.leader, b.leader), prefer(a.live, b.live))
		})
		candidates = slices.DeleteFunc(candidates, func(s seat) bool { return s == best })
		voters = append(voters, best.raftID)
		inRack[best.rack]++
		if best.live {
			live++
		}
	}
	if live <= size/2 {
		return nil
	}
	return voters
}

// prefer orders true before false.
func prefer(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
