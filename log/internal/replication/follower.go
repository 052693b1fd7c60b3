package replication

// Follower is the state machine of a replica that copies a leader's log.
//
//  1. It fetches only while its whole log is durable, so a Fetch also acknowledges.
//  2. Only an answer to the newest Fetch counts, and only while the log ends where that
//     Fetch said. Compaction leaves gaps in offsets, so nothing else would notice a lost batch.
//  3. It truncates by leader epoch, never to the high watermark (KIP-101, KIP-279).
//  4. It adopts the leader's high watermark only up to an offset that the leader has checked.
//  5. It never removes a committed record that its leader lacks, unless an unclean election has
//     given the record up. It disputes that leader instead.
//
// The caller carries out each Action before the next input.
type Follower struct {
	log          Log
	fetch        Fetch // the newest, and the epochs for the next one
	waiting      bool  // fetch is not answered yet
	high         int64
	uncleanEpoch int32
}

// Action is what a follower does about an Answer, in the order of the fields. An offset of
// -1 asks for nothing.
type Action struct {
	// RestartAt empties the log, starts it at this offset and gives it the leader's Horizon.
	RestartAt int64
	Horizon   Horizon
	// TruncateTo removes the batches that end above this offset.
	TruncateTo int64
	// Dispute asks the controller to depose the leader, which lacks committed records.
	Dispute bool
	// Append appends the answer's batches. The first may begin below the start of an empty log.
	Append bool
	// LogStart deletes the records below this offset. It alone may be done later.
	LogStart int64
	// Pause asks for a delay before the next Fetch.
	Pause bool
}

// NewFollower returns the machine of a node that is registered with brokerEpoch. It waits
// for Follow. highWatermark is the last one that the replica knew.
func NewFollower(log Log, brokerEpoch, highWatermark int64) *Follower {
	return &Follower{log: log, fetch: Fetch{BrokerEpoch: brokerEpoch}, high: highWatermark}
}

// Follow takes over the partition's epochs from the metadata. uncleanEpoch is as in State.
func (f *Follower) Follow(leaderEpoch, partitionEpoch, uncleanEpoch int32) {
	f.uncleanEpoch = uncleanEpoch
	if leaderEpoch != f.fetch.LeaderEpoch || partitionEpoch != f.fetch.PartitionEpoch {
		f.fetch.LeaderEpoch = leaderEpoch
		f.fetch.PartitionEpoch = partitionEpoch
		f.waiting = false
	}
}

// Fetch returns the Fetch to send now, if there is one. Call it after every input, and when
// the log's durable end or start has moved. id must rise with every call on this node.
func (f *Follower) Fetch(id uint64) (fetch Fetch, ok bool) {
	start, end := f.log.LogStart(), f.log.LogEnd()
	if f.waiting && start == f.fetch.LogStart || f.log.Durable() < end {
		return Fetch{}, false
	}
	f.high = min(f.high, end) // truncation rounds down to a batch
	f.fetch.ID = id
	f.fetch.Offset = end
	f.fetch.LogStart = start
	f.fetch.HighWatermark = f.high
	f.fetch.LastEpoch, f.fetch.HorizonStamp = -1, f.log.Horizon().Stamp
	if start < end {
		f.fetch.LastEpoch = f.log.EpochBefore(end)
	}
	f.waiting = true
	return f.fetch, true
}

// Retry gives up the waiting Fetch, because it or its answer may be lost.
func (f *Follower) Retry() { f.waiting = false }

// RestartFailed reports that the log is as before an Action with RestartAt, and has this high watermark.
func (f *Follower) RestartFailed(highWatermark int64) { f.high = highWatermark }

// Leave gives up the waiting Fetch and returns the message that withdraws the follower.
func (f *Follower) Leave(id uint64) Fetch {
	f.waiting = false
	return Fetch{BrokerEpoch: f.fetch.BrokerEpoch, ID: id, LeaderEpoch: f.fetch.LeaderEpoch, Leave: true}
}

// Receive returns what to do about an answer. ok is false for a stale answer.
func (f *Follower) Receive(a Answer) (do Action, ok bool) {
	do = Action{RestartAt: -1, TruncateTo: -1, LogStart: -1}
	offset := f.fetch.Offset
	if !f.waiting || a.BrokerEpoch != f.fetch.BrokerEpoch || a.ID != f.fetch.ID || f.log.LogEnd() != offset {
		return do, false
	}
	f.waiting = a.Verdict == Notice
	switch a.Verdict {
	case Refused:
		do.Pause = true
	case Diverged:
		_, end := f.log.EpochEnd(a.DivergingEpoch)
		if end = min(end, a.DivergingEnd); end >= f.log.LogStart() {
			if do.Dispute = end < f.high && f.mustKeep(&a); !do.Dispute {
				do.TruncateTo, f.high = end, min(f.high, end)
			}
			break
		}
		fallthrough
	case Restart:
		if do.Dispute = f.high > a.LogStart && offset >= a.Horizon.Offset && f.mustKeep(&a); !do.Dispute {
			do.RestartAt = a.LogStart
			do.Horizon = a.Horizon
			f.high = a.LogStart
		}
	case Records, Notice:
		do.Append, f.high = a.Verdict == Records, max(f.high, min(a.HighWatermark, offset))
		if f.log.LogStart() < a.LogStart {
			do.LogStart = a.LogStart
		}
	}
	return do, true
}

// mustKeep reports whether the committed records that an answer would remove still count. An
// empty log has no epoch, but its offsets must not be given out again either.
func (f *Follower) mustKeep(a *Answer) bool {
	return !a.Compacted && max(f.fetch.LastEpoch, 0) >= f.uncleanEpoch
}

// HighWatermark returns the offset below which the log is known to be committed. It falls
// only when the log restarts, or after an unclean election.
func (f *Follower) HighWatermark() int64 { return f.high }
