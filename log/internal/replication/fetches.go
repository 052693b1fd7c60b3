package replication

import (
	"math"
	"slices"
	"time"
)

// follower is what a Leader knows about another replica in the current leader epoch.
type follower struct {
	Replica
	assigned bool // false once the replica is removed from the partition
	inSync   bool
	proposed bool // a proposal that adds it may still be granted
	// joining means that the follower is at most one round behind. The high watermark waits
	// for it briefly, since it could otherwise never reach that of a busy partition.
	joining bool
	// unfit means that the follower cannot write, or has lost committed records.
	unfit bool

	connected bool
	seenAt    time.Duration // the last Tick or fetch at which it was connected
	fetch     Fetch         // the newest
	waiting   bool          // fetch is not answered yet
	offset    int64         // its durable end, or -1 unless its log is known to match

	toldStart, toldHigh int64         // the offsets that it knows
	answeredEnd         int64         // the leader's log end at the last answer with records
	answeredAt          time.Duration // the time of that answer
	caughtUpAt          time.Duration // the follower has all that the leader had at this time
}

// awaited reports whether the high watermark waits for the follower.
func (f *follower) awaited() bool { return f.inSync || f.proposed || f.joining }

// live reports whether the follower can be expected to fetch.
func (f *follower) live() bool { return f.assigned && (f.connected || !f.Fenced) }

// Urgency tells how soon a follower needs an answer.
type Urgency uint8

// The urgencies.
const (
	// Idle means that there is nothing to send.
	Idle Urgency = iota
	// Soon means that only offsets have moved. The Notice may wait for records to carry them.
	Soon
	// Throttled means records for a follower that is catching up.
	Throttled
	// Now means records that the high watermark waits for, or a verdict on the follower's log.
	Now
)

// Fetched takes a fetch from node. If it returns false, the caller sends f.Refusal().
func (l *Leader) Fetched(now time.Duration, node int32, f Fetch) bool {
	if f.Leave && f.LeaderEpoch > l.state.LeaderEpoch {
		// A node whose disk is stuck applies no metadata, and learns of its successor only here.
		l.Resign(ErrEpochEnded)
	}
	r := l.follower(node)
	switch {
	case r == nil || !r.assigned || f.LeaderEpoch != l.state.LeaderEpoch:
		return f.Leave
	case f.before(&r.fetch):
		return true
	}
	r.fetch = f
	if f.Leave {
		r.unfit = true
		l.Disconnected(node)
	} else {
		l.locate(now, r)
	}
	l.propose(now)
	l.advance()
	return true
}

// locate takes a follower's position from its newest fetch.
func (l *Leader) locate(now time.Duration, r *follower) {
	f := &r.fetch
	r.connected = true
	r.waiting = true
	r.seenAt = now
	r.toldStart, r.toldHigh = f.LogStart, f.HighWatermark
	r.unfit = r.inSync && f.Offset < l.high
	if l.check(r).Verdict != Records {
		r.offset, r.joining = -1, false
		return
	}
	r.offset = f.Offset
	switch {
	case f.Offset >= l.end:
		r.caughtUpAt = now
	case f.Offset >= r.answeredEnd:
		r.caughtUpAt = max(r.caughtUpAt, r.answeredAt)
	default:
		return
	}
	r.joining = !r.inSync && r.Eligible && now-r.caughtUpAt <= TickInterval(l.maxLag)
}

// check compares a follower's log with the leader's. The verdict is Records if the
// follower can continue where it is.
func (l *Leader) check(r *follower) Answer {
	f := &r.fetch
	a := Answer{BrokerEpoch: f.BrokerEpoch, ID: f.ID, LogStart: l.log.LogStart(), HighWatermark: l.high, LogEnd: l.end,
		Horizon: l.log.Horizon()}
	epoch, end := f.LastEpoch, l.end
	if f.LastEpoch >= 0 {
		epoch, end = l.log.EpochEnd(f.LastEpoch)
	}
	switch {
	case f.Offset < a.LogStart:
		a.Verdict = Restart
	case f.Offset == a.LogStart && f.HighWatermark < f.Offset && !r.inSync:
		// The records that would reveal a divergence of its uncommitted tail are deleted.
		a.Verdict = Restart
	case f.Offset < a.Horizon.Offset && f.HorizonStamp != a.Horizon.Stamp && (!r.inSync || r.unfit):
		// An intact ISR member is below the horizon only after an unclean election of an unfinished copy.
		a.Verdict = Restart
	case epoch == f.LastEpoch && f.Offset <= end:
		a.Verdict = Records
	case epoch < 0 || end <= a.LogStart:
		// No common record remains to vouch for what the follower would keep.
		a.Verdict = Restart
	default:
		a.Verdict = Diverged
		a.DivergingEpoch = epoch
		a.DivergingEnd = end
	}
	return a
}

// Disconnected reports that the waiting fetch of node can no longer be answered.
func (l *Leader) Disconnected(node int32) {
	if r := l.follower(node); r != nil {
		r.connected = false
		r.waiting = false
		r.joining = false
		l.advance()
	}
}

// Due returns how soon the waiting fetch of node needs an Answer.
func (l *Leader) Due(node int32) Urgency {
	r := l.follower(node)
	switch {
	case r == nil || !r.waiting:
		return Idle
	case r.offset < 0 || r.offset < l.end && r.awaited():
		return Now
	case r.offset < l.end:
		return Throttled
	case r.toldHigh < l.high || r.toldStart < l.log.LogStart():
		return Soon
	}
	return Idle
}

// Read names the records [From, To) that a fetch asks for. The range may be empty.
type Read struct {
	From, To int64
	Fetch    Fetch
}

// Wanted returns what to read for node, whose Due must not be Idle. The caller reads any
// number of batches from the start of the range, then calls Answer.
func (l *Leader) Wanted(node int32) Read {
	r := l.follower(node)
	if r.offset < 0 {
		return Read{Fetch: r.fetch}
	}
	return Read{From: r.offset, To: l.end, Fetch: r.fetch}
}

// Answer returns the answer after a read; found tells whether that gave any batch. The
// batches are sent only with the verdict Records. ok is false if the fetch waits no longer.
//
// It checks the fetch again, because retention or compaction may have overtaken the read.
func (l *Leader) Answer(now time.Duration, node int32, read Read, found bool) (a Answer, ok bool) {
	r := l.follower(node)
	if r == nil || !r.waiting || r.fetch != read.Fetch {
		return Answer{}, false
	}
	a = l.check(r)
	switch {
	case r.Node == l.successor || l.outruns(r): // it must keep its log until it leads
		a = r.fetch.Refusal()
	case a.Verdict != Records:
	case found:
		r.answeredEnd, r.answeredAt = read.To, now
	case read.From < read.To || r.offset < 0: // the read failed, or the fetch has become valid
		a = r.fetch.Refusal()
	default:
		a.Verdict = Notice
	}
	r.waiting = a.Verdict == Notice
	r.toldStart, r.toldHigh = a.LogStart, a.HighWatermark
	return a, true
}

// Hold returns the offset from which compaction must keep tombstones and markers for
// followers that are catching up, or math.MaxInt64. Otherwise they might restart endlessly.
func (l *Leader) Hold() int64 {
	hold := int64(math.MaxInt64)
	for i := range l.followers {
		if r := &l.followers[i]; r.live() && (!r.inSync || r.unfit) {
			hold = min(hold, max(r.offset, 0))
		}
	}
	return hold
}

// LowWatermark returns the smallest log start offset among the ISR and the replicas
// proposed for it. Others join only after they have adopted the leader's.
// It is 0 while the ISR is too small, because a replica outside it may be elected.
func (l *Leader) LowWatermark() int64 {
	if !l.leading || l.TooFewInSync() {
		return 0
	}
	low := l.log.LogStart()
	for i := range l.followers {
		if r := &l.followers[i]; r.inSync || r.proposed {
			low = min(low, r.fetch.LogStart)
		}
	}
	return low
}

// Readable reports whether a consumer at offset can be sent to node (KIP-392).
func (l *Leader) Readable(node int32, offset int64) bool {
	r := l.follower(node)
	return r != nil && r.inSync && r.connected && r.fetch.LogStart <= offset && offset <= r.offset
}

// assign updates the followers from the state. It keeps those of removed replicas, whose
// fetch may stem from newer metadata that assigns them again.
func (l *Leader) assign(now time.Duration) {
	for _, r := range l.state.Replicas {
		if r.Node != l.self && l.follower(r.Node) == nil {
			l.followers = append(l.followers, follower{Replica: r, offset: -1, answeredEnd: math.MaxInt64, caughtUpAt: now})
		}
	}
	for i := range l.followers {
		r := &l.followers[i]
		at := slices.IndexFunc(l.state.Replicas, func(x Replica) bool { return x.Node == r.Node })
		if r.assigned = at >= 0; r.assigned {
			r.Replica = l.state.Replicas[at]
		} else {
			r.Eligible = false
		}
		r.inSync = slices.Contains(l.state.ISR, r.Node)
		r.joining = r.joining && r.Eligible && !r.inSync
	}
}

// follower returns the follower on node, or nil.
func (l *Leader) follower(node int32) *follower {
	for i := range l.followers {
		if l.followers[i].Node == node {
			return &l.followers[i]
		}
	}
	return nil
}
