package quorum

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/millrace/millrace/log/internal/meta"
)

// Quorum is the state of the metadata quorum as one member sees it.
type Quorum struct {
	// Leader is the leader's raft id, or 0 if unknown; LeaderNode is its node id, or -1.
	Leader     uint64
	LeaderNode int32
	// Term increases with every election.
	Term uint64
	// Committed is the commit index and Last the index of this member's last entry.
	Committed, Last uint64
	// Voters are the raft ids of the members that have a vote. During a change they are the
	// new voters, and Outgoing are the old ones; a commit then needs a majority of each.
	Voters, Outgoing []uint64
	// Members are the voters and learners in node id order.
	Members []MemberStatus
	// Stalled means that a write to this member's log does not return, and DiskFull that it
	// is waiting for space. The other fields are then out of date.
	Stalled, DiskFull bool
}

// MemberStatus is a voter or a learner.
type MemberStatus struct {
	// NodeID is -1 for a first node that has never registered.
	NodeID    int32
	Directory meta.ID
	Voter     bool
	// Reachable means that it was heard lately. Learners do not hear each other.
	Reachable bool
	// Silence is the time since it was heard, or negative if unknown.
	Silence time.Duration
	// Match is the index of its last entry, or 0 if unknown. Only the leader knows the others'.
	Match uint64
}

// Err returns nil if the member knows a leader, and otherwise the reason for an operator.
func (q Quorum) Err() error {
	switch {
	case q.DiskFull:
		return errors.New("this node cannot write its metadata log because the disk is full: free some space")
	case q.Stalled:
		return errors.New("a write to this node's metadata log does not return: check the disk")
	case q.Leader != raft.None:
		return nil
	case len(q.Voters) == 0:
		return errors.New("this node has not received the cluster's metadata yet: check that the other nodes run and can reach its node address")
	}
	if err := q.CheckMajority(); err != nil {
		return err
	}
	return errors.New("no leader of the metadata is known yet")
}

// CheckMajority returns an error unless enough voters are reachable to elect a leader.
func (q Quorum) CheckMajority() error {
	for _, voters := range [][]uint64{q.Voters, q.Outgoing} {
		var missing []int32
		for _, m := range q.Members {
			if !m.Reachable && slices.Contains(voters, m.Directory.RaftID()) {
				missing = append(missing, m.NodeID)
			}
		}
		if reachable := len(voters) - len(missing); len(missing) > 0 && reachable <= len(voters)/2 {
			return fmt.Errorf("this node hears %d of %d voters, which is no majority: check that the nodes %v run and can reach its node address",
				reachable, len(voters), missing)
		}
	}
	return nil
}

// Has reports whether a node is a voter or a learner.
func (q Quorum) Has(node int32) bool {
	return slices.ContainsFunc(q.Members, func(m MemberStatus) bool { return m.NodeID == node })
}

// Nodes returns the node ids of the voters, or of the learners.
func (q Quorum) Nodes(voters bool) (ids []int32) {
	for _, m := range q.Members {
		if m.Voter == voters {
			ids = append(ids, m.NodeID)
		}
	}
	return ids
}

// Quorum returns the member's view of its quorum.
func (m *Member) Quorum() Quorum {
	s := m.raw.BasicStatus()
	q := Quorum{Leader: s.Lead, LeaderNode: -1, Term: s.HardState.GetTerm(), Committed: s.HardState.GetCommit(),
		Last: m.lastIndex(), Voters: m.Voters(), Outgoing: m.conf.GetVotersOutgoing()}
	for id, match := range m.matches() {
		qm := MemberStatus{Voter: slices.Contains(q.Voters, id), Reachable: m.contacts.reachable(id), Silence: -1, Match: match}
		qm.NodeID, qm.Directory = m.image.Identify(id)
		if at, ok := m.contacts.heard[id]; ok {
			qm.Silence = time.Duration(m.contacts.now-at) * TickInterval
		}
		if id == m.opts.RaftID {
			qm.Reachable = true
			qm.Silence = 0
			qm.Match = q.Last
		}
		if id == q.Leader {
			q.LeaderNode = qm.NodeID
		}
		q.Members = append(q.Members, qm)
	}
	slices.SortFunc(q.Members, func(a, b MemberStatus) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return q
}
