package meta

import "slices"

// Quorum is the state of the metadata quorum as this member sees it.
type Quorum struct {
	// Leader is the leader's raft id, or 0 if unknown.
	Leader uint64
	// Term increases with every election.
	Term uint64
	// Committed is the commit index and Last the index of this member's last entry.
	Committed, Last uint64
	// Voters are the raft ids of the members that have a vote.
	Voters []uint64
}

// Quorum returns the state of the metadata quorum as of the latest image.
func (m *Meta) Quorum() Quorum { return *m.loop.quorum.Load() }

// publishQuorum publishes the member's view if it changed. It runs on the loop's goroutine.
func (l *loop) publishQuorum() {
	q := l.member.Quorum()
	if old := l.quorum.Load(); old != nil && old.Leader == q.Leader && old.Term == q.Term &&
		old.Committed == q.Committed && old.Last == q.Last && slices.Equal(old.Voters, q.Voters) {
		return
	}
	l.quorum.Store(&q)
}

// Quorum returns the member's view of its quorum.
func (m *Member) Quorum() Quorum {
	s := m.raw.BasicStatus()
	q := Quorum{Leader: s.Lead, Term: s.HardState.GetTerm(), Committed: s.HardState.GetCommit(), Voters: m.Voters()}
	// Every other operation already reports an unreadable log.
	q.Last, _ = m.opts.Store.LastIndex()
	return q
}

// NodeOf returns the broker whose data directory has the raft id, if one is registered.
func (im *Image) NodeOf(raftID uint64) (*Broker, bool) {
	for b := range im.Brokers() {
		if b.Directory.RaftID() == raftID {
			return b, true
		}
	}
	return nil, false
}
