package replication

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"time"
)

// Errors that end the wait of an append, which may still commit.
var (
	ErrEpochEnded   = errors.New("the leader epoch ended")
	ErrTooFewInSync = errors.New("the ISR fell below min.insync.replicas")
)

// Leader is the state machine of a partition's leader. It moves the high watermark,
// acknowledges appends, answers followers and proposes changes of the ISR.
//
// Kafka's high watermark is the smallest log end offset in the ISR, which includes
// unsynced data. If all replicas lose power, records that consumers have seen are lost.
// Here each replica counts only what is durable. Followers get a batch before the leader
// has synced it, so the syncs overlap.
//
//  1. The high watermark is the smallest durable end among the ISR and all replicas
//     proposed for it. It never decreases, and stands still while the ISR has fewer than
//     min.insync.replicas members (KIP-966).
//  2. A follower's position counts only if its log is a prefix of the leader's.
//  3. The ISR comes from the node's metadata, never from the controller's response. A
//     proposal ends only when the metadata shows a higher partition epoch, because a
//     refused request may have a late twin that is granted.
//  4. Appends are acknowledged in order, except that acks=1 does not wait behind acks=all.
//  5. A leader that is alone in the ISR and has appended nothing gives way to a follower whose
//     log continues its own; see outruns.
//
// Any input can change HighWatermark, Acks, Due, Proposal and Hold.
type Leader struct {
	self   int32
	log    Log
	maxLag time.Duration

	leading    bool
	state      State
	epochStart int64 // the log end at the election
	end        int64
	durable    int64
	high       int64
	followers  []follower

	forCommit, forSync []waiter
	acks               []Ack

	proposal   []Member      // nil if none is under way
	successor  int32         // the proposed replica that should take over, or 0
	unsent     bool          // proposal has to be sent, or sent again
	joinsAfter time.Duration // no replica is proposed for the ISR before this time
}

// State is a partition's metadata, as its leader needs it.
type State struct {
	LeaderEpoch, PartitionEpoch int32
	// UncleanEpoch is the leader epoch that began with the latest unclean election, or 0.
	UncleanEpoch int32
	// Replicas includes the leader.
	Replicas  []Replica
	ISR       []int32
	MinInSync int
}

// Replica is the registration of a node that the partition is assigned to.
type Replica struct {
	Member
	Fenced bool
	// Eligible means that the controller would admit the node to an ISR.
	Eligible bool
}

// Ack ends the wait of the append with this ID.
type Ack struct {
	ID  uint64
	Err error
}

// waiter is an append that is not acknowledged yet.
type waiter struct {
	id  uint64
	end int64
}

// NewLeader returns the machine of node self, which waits for Lead. highWatermark is the
// last one that the replica knew. A follower that is behind for maxLag leaves the ISR.
func NewLeader(self int32, log Log, highWatermark int64, maxLag time.Duration) *Leader {
	return &Leader{self: self, log: log, high: highWatermark, maxLag: maxLag}
}

// Lead starts a leader epoch, or takes over new metadata within the current one.
func (l *Leader) Lead(now time.Duration, s State) {
	if !l.leading || s.LeaderEpoch != l.state.LeaderEpoch {
		l.Resign(ErrEpochEnded)
		l.leading = true
		l.end, l.durable = l.log.LogEnd(), l.log.Durable()
		l.epochStart = l.end
		l.high = max(l.high, l.log.LogStart()) // only committed records are deleted
	}
	if s.PartitionEpoch > l.state.PartitionEpoch {
		l.endProposal()
	}
	l.state = s
	l.assign(now)
	l.propose(now)
	l.advance()
}

// Resign ends the leader epoch and fails the waiting appends with err.
func (l *Leader) Resign(err error) {
	l.leading, l.followers = false, nil
	l.endProposal()
	l.release(&l.forCommit, math.MaxInt64, err)
	l.release(&l.forSync, math.MaxInt64, err)
}

// Appended reports a batch written to the log; end is the offset after it. Unless id is
// 0, an Ack follows when the batch is committed or, without all, durable on the leader.
func (l *Leader) Appended(now time.Duration, id uint64, end int64, all bool) {
	for i := range l.followers {
		if f := &l.followers[i]; f.offset >= l.end {
			f.caughtUpAt = now
		}
	}
	l.end = max(l.end, end) // a duplicate ends below the log end
	switch {
	case id == 0:
	case !l.leading:
		l.acks = append(l.acks, Ack{id, ErrEpochEnded})
	case all:
		l.forCommit = append(l.forCommit, waiter{id, end})
	default:
		l.forSync = append(l.forSync, waiter{id, end})
	}
	l.advance()
}

// Synced reports that the leader's log is durable below end.
func (l *Leader) Synced(end int64) {
	l.durable = max(l.durable, end)
	l.advance()
}

// Cancel withdraws the request for an Ack.
func (l *Leader) Cancel(id uint64) {
	match := func(w waiter) bool { return w.id == id }
	l.forCommit, l.forSync = slices.DeleteFunc(l.forCommit, match), slices.DeleteFunc(l.forSync, match)
	l.advance()
}

// Acks removes and returns the appends whose wait has ended, by rising id. The next input
// reuses the slice.
func (l *Leader) Acks() []Ack {
	acks := l.acks
	l.acks = acks[:0]
	slices.SortFunc(acks, func(a, b Ack) int { return cmp.Compare(a.ID, b.ID) })
	return acks
}

// Leading reports whether the node leads the partition, and in which epoch.
func (l *Leader) Leading() (epoch int32, ok bool) { return l.state.LeaderEpoch, l.leading }

// TooFewInSync reports whether appends with acks=all must be rejected.
func (l *Leader) TooFewInSync() bool { return len(l.state.ISR) < l.state.MinInSync }

// HighWatermark returns the offset after the last committed record.
func (l *Leader) HighWatermark() int64 { return l.high }

// OffsetsAvailable reports whether the high watermark has reached the log end of the
// election. Until then an earlier leader may have shown a higher one (KIP-207).
func (l *Leader) OffsetsAvailable() bool { return l.high >= l.epochStart }

// advance raises the high watermark and releases the appends that are ready.
func (l *Leader) advance() {
	if !l.leading {
		return
	}
	if !l.TooFewInSync() {
		least := min(l.end, l.durable)
		for i := range l.followers {
			if f := &l.followers[i]; f.awaited() {
				least = min(least, f.offset)
			}
		}
		l.high = max(l.high, least)
	}
	l.release(&l.forCommit, l.high, nil)
	l.release(&l.forSync, l.durable, nil)
	if l.TooFewInSync() {
		l.release(&l.forCommit, math.MaxInt64, ErrTooFewInSync)
	}
}

// release acknowledges the waiters at the head of a queue that end at or below upTo.
func (l *Leader) release(queue *[]waiter, upTo int64, err error) {
	q, n := *queue, 0
	for ; n < len(q) && q[n].end <= upTo; n++ {
		l.acks = append(l.acks, Ack{q[n].id, err})
	}
	if n > 0 {
		*queue = append(q[:0], q[n:]...)
	}
}
