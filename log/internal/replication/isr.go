package replication

import (
	"slices"
	"time"
)

// Member is a node in one of its incarnations (KIP-903).
type Member struct {
	Node        int32
	BrokerEpoch int64
}

// Proposal asks the controller to replace the ISR, if the partition still has these epochs.
type Proposal struct {
	LeaderEpoch, PartitionEpoch int32
	ISR                         []Member
	// Successor is 0, or a member of ISR that should take over.
	Successor int32
}

// TickInterval returns how often a Leader with followers needs a Tick. Its clock need not
// be finer than that.
func TickInterval(maxLag time.Duration) time.Duration { return maxLag / 10 }

// Tick looks for followers that have fallen behind, and repeats an open proposal.
func (l *Leader) Tick(now time.Duration) {
	for i := range l.followers {
		r := &l.followers[i]
		r.joining = r.joining && now-r.caughtUpAt <= TickInterval(l.maxLag)
		if r.connected {
			r.seenAt = now
		}
	}
	l.unsent = l.proposal != nil
	l.propose(now)
	l.advance()
}

// Proposal returns the proposal to send now, if there is one. It returns each only once
// between two ticks.
func (l *Leader) Proposal() (p Proposal, ok bool) {
	if !l.unsent {
		return Proposal{}, false
	}
	l.unsent = false
	return Proposal{l.state.LeaderEpoch, l.state.PartitionEpoch, l.proposal, l.successor}, true
}

// ProposalRefused reports that the controller has refused p. The leader then proposes the
// ISR as it is. That raises the partition epoch, after which no copy of p can be granted.
func (l *Leader) ProposalRefused(now time.Duration, p Proposal) {
	if l.proposal == nil || p.LeaderEpoch != l.state.LeaderEpoch || p.PartitionEpoch != l.state.PartitionEpoch {
		return
	}
	l.proposal = l.members(func(r *follower) bool { return r.inSync })
	l.unsent = !slices.Equal(l.proposal, p.ISR)
	l.joinsAfter = now + TickInterval(l.maxLag)
}

// propose starts a proposal if the ISR should change and none is under way.
func (l *Leader) propose(now time.Duration) {
	if l.proposal != nil {
		return
	}
	changed := false
	for i := range l.followers {
		r := &l.followers[i]
		r.proposed = !r.inSync && l.mayJoin(now, r)
		if l.successor == 0 && l.admissible(now, r) && l.outruns(r) {
			r.proposed, l.successor = true, r.Node
		}
		changed = changed || r.proposed || r.inSync && l.lags(now, r)
	}
	if changed {
		l.proposal = l.members(func(r *follower) bool { return r.proposed || r.inSync && !l.lags(now, r) })
		l.unsent = true
	}
}

// lags reports whether a follower does not belong in the ISR. One that has every record
// stays without fetching again, but not without a connection: over a broken link each
// partition of a transaction would otherwise wait for maxLag in turn. Such a link has been
// silent for about the other half of maxLag when its connection ends.
func (l *Leader) lags(now time.Duration, r *follower) bool {
	gone := !r.connected && r.offset >= 0 && now-r.seenAt >= l.maxLag/2
	return r.unfit || gone || r.offset < l.end && now-r.caughtUpAt > l.maxLag
}

// mayJoin reports whether a follower has everything that any leader has committed, and
// keeps up.
func (l *Leader) mayJoin(now time.Duration, r *follower) bool {
	complete := r.offset >= max(l.high, l.epochStart) && r.fetch.LogStart >= l.log.LogStart()
	return complete && (r.joining || r.offset >= l.end) && l.admissible(now, r)
}

// admissible reports whether a follower can be proposed now, if its log is good enough.
func (l *Leader) admissible(now time.Duration, r *follower) bool {
	// A fetch vouches for the log only in the epochs that it names: the node may since have
	// lost its tail in a restart, or its files to damage or to a cancelled reassignment.
	current := r.fetch.BrokerEpoch == r.BrokerEpoch && r.fetch.PartitionEpoch == l.state.PartitionEpoch
	return r.Eligible && current && r.connected && !r.unfit && now >= l.joinsAfter
}

// outruns reports whether a follower has the leader's whole log and more, and can take over
// without any loss.
//
// Such a tail is normally uncommitted. But after all replicas were down, the leader may run on
// a snapshot of its disk that is too recent for any node to expose, and the follower's saved high
// watermark too old to show that the tail is committed. Keeping it is right in both cases.
func (l *Leader) outruns(r *follower) bool {
	f := &r.fetch
	if f.Offset <= l.end || len(l.state.ISR) > 1 || l.end > l.epochStart || f.LastEpoch < l.state.UncleanEpoch {
		return false
	}
	a := l.check(r)
	sameRecords := a.Verdict == Diverged && a.DivergingEnd == l.end && (a.DivergingEpoch == f.LastEpoch || f.HighWatermark >= l.end)
	return f.LogStart >= a.LogStart && (sameRecords || a.LogStart == l.end)
}

// members returns the leader and the chosen followers.
func (l *Leader) members(chosen func(*follower) bool) []Member {
	var list []Member
	for _, r := range l.state.Replicas {
		if r.Node == l.self || chosen(l.follower(r.Node)) {
			list = append(list, r.Member)
		}
	}
	return list
}

func (l *Leader) endProposal() {
	l.proposal = nil
	l.successor = 0
	l.unsent = false
	for i := range l.followers {
		l.followers[i].proposed = false
	}
}
