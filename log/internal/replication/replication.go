// Package replication is the protocol that copies a partition: the state machines of its
// Leader and Followers, and the messages between them. Package replica runs them on disks
// and connections, and the simulator runs them on models of both.
//
//	Follower.Fetch --Fetch--> Leader.Fetched
//	                          Leader.Due, Leader.Answer --Answer--> Follower.Receive
//
// The machines are pure in the sense of package core: no I/O, clock or map order. Their
// inputs are methods rather than values of an interface, because they run for every batch
// and must not allocate. Messages may be lost, late, reordered or repeated.
package replication

// Log is what the machines need to know about the local log. No method blocks.
type Log interface {
	LogStart() int64
	LogEnd() int64
	// Durable returns the offset below which the sync policy counts the log as durable.
	Durable() int64
	// EpochBefore returns the leader epoch of the last record below offset.
	EpochBefore(offset int64) int32
	// EpochEnd returns the largest leader epoch at or below epoch and the offset at which it
	// ends, or -1 and -1. An epoch before the first one ends where the first one starts. A
	// leader's log includes the current epoch, even without records.
	EpochEnd(epoch int32) (found int32, end int64)
	Horizon() Horizon
}

// Horizon describes the tombstones and transaction markers that compaction has removed. A
// follower that missed one would keep a deleted key, or an open transaction, forever.
type Horizon struct {
	// Offset is above all of them.
	Offset int64
	// Stamp changes with each removal. A follower that restarts inherits the leader's Horizon,
	// so an equal stamp proves that nothing was removed since its copy began.
	Stamp int64
}

// Fetch is a follower's position, acknowledgement and request for more in one message. It
// waits at the leader until there is an answer, or a newer Fetch replaces it.
type Fetch struct {
	// BrokerEpoch and ID order the fetches of a node.
	BrokerEpoch int64
	ID          uint64
	// LeaderEpoch and PartitionEpoch come from the follower's metadata.
	LeaderEpoch, PartitionEpoch int32
	// Offset is the follower's log end. Everything below it is durable.
	Offset int64
	// LastEpoch is the leader epoch of the record before Offset, or -1 if the log is empty.
	LastEpoch int32
	// LogStart and HighWatermark are the follower's own.
	LogStart, HighWatermark int64
	// HorizonStamp is the stamp of the follower's Horizon.
	HorizonStamp int64
	// Leave withdraws the follower, which has another leader or cannot write. Such a Fetch
	// has no position and gets no answer.
	Leave bool
}

// Verdict is the kind of an Answer.
type Verdict uint8

// The verdicts. All but Notice end the Fetch.
const (
	// Records carries the batches from the Fetch's offset on.
	Records Verdict = iota
	// Notice carries only the leader's offsets.
	Notice
	// Diverged means that the logs differ after DivergingEpoch, which ends on the leader at
	// DivergingEnd (KIP-279).
	Diverged
	// Restart means that the follower must empty its log and continue at LogStart.
	Restart
	// Refused means that the node cannot serve the Fetch now, usually because one side's
	// metadata is behind.
	Refused
)

// Answer is a leader's response to a Fetch. The batches travel beside it.
type Answer struct {
	// BrokerEpoch and ID are those of the Fetch.
	BrokerEpoch int64
	ID          uint64
	Verdict     Verdict
	// These are the leader's.
	LogStart, HighWatermark, LogEnd int64
	Horizon                         Horizon

	DivergingEpoch int32
	DivergingEnd   int64
	// Compacted means that the committed records which Diverged or Restart removes all lie in
	// one gap of the leader's log: they are superseded, not lost. The caller of Leader.Answer
	// sets it, since that takes a read.
	Compacted bool
}

// Refusal returns the answer of a node that cannot serve f.
func (f *Fetch) Refusal() Answer {
	return Answer{BrokerEpoch: f.BrokerEpoch, ID: f.ID, Verdict: Refused}
}

// before reports whether f was sent before g.
func (f *Fetch) before(g *Fetch) bool {
	return f.BrokerEpoch < g.BrokerEpoch || f.BrokerEpoch == g.BrokerEpoch && f.ID < g.ID
}
