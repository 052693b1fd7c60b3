package share

import (
	"context"
	"errors"
	"time"
)

// Values of State.Next before a partition has a position. The leader replaces them with an
// offset, and saves that before its first delivery.
const (
	// Unset leaves the choice to the group's Settings.
	Unset int64 = -1
	// FromStart is the log's start. The partition was added after the group had subscribed.
	FromStart int64 = -2
)

// The coordinator's refusals. After each, the leader drops what it holds for the Key.
var (
	// ErrFenced means that a leader of a later epoch has loaded the state.
	ErrFenced = errors.New("the partition has a newer leader")
	// ErrStale means that the state was reset or loaded again. The leader can load it anew.
	ErrStale = errors.New("the share group's position in the partition has changed")
	// ErrNoState means that no member has subscribed to the partition since the group, or its
	// offsets in the topic, were last deleted.
	ErrNoState = errors.New("the share group has not subscribed to the partition: join the group first")
)

// Key names the state of one group in one partition. A recreated topic has another ID.
type Key struct {
	Group     string
	Topic     [16]byte
	Partition int32
}

// Run is a range of unfinished offsets, including Last, with the same delivery count.
type Run struct {
	First, Last int64
	Deliveries  int16
}

// State is what the coordinator stores for a Key. Every offset below Next that is in no run is
// finished. Nobody changes Runs once the State has passed through a Store.
type State struct {
	// ID is random. A reset changes it.
	ID uint64
	// LeaderEpoch is that of the latest Load.
	LeaderEpoch int32
	// Sequence orders saves. The leader adds 1 for each, and a Load adds more; see Claim.
	Sequence uint64
	// Next is the first offset never handed out, or Unset or FromStart.
	Next int64
	// NextEpoch is the leader epoch of the log to which Next and Runs refer, or -1. It tells a
	// later leader where an unclean election has cut that log.
	NextEpoch int32
	// Runs are sorted, disjoint and below Next.
	Runs []Run
}

// loadStep is more than the saves that a leader can have sent without one being committed.
const loadStep = 1 << 32

// Claim is the coordinator's rule for a Load: it returns the state to commit, and then to hand
// to the leader.
//
// A leader can drop a state and load it again within one epoch, while an earlier save is still
// on its way. The sequence number therefore jumps, so that such a save is refused.
func (s State) Claim(leaderEpoch int32) (State, error) {
	if leaderEpoch < s.LeaderEpoch {
		return State{}, ErrFenced
	}
	s.LeaderEpoch, s.Sequence = leaderEpoch, s.Sequence+loadStep
	return s, nil
}

// Accept is the coordinator's rule for a Save: it returns nil if next may replace s.
func (s State) Accept(next State) error {
	switch {
	case next.LeaderEpoch < s.LeaderEpoch:
		return ErrFenced
	case next.ID != s.ID, next.Sequence < s.Sequence:
		return ErrStale
	}
	return nil
}

// Reset returns the state that replaces s when an operator moves the group to an offset.
func (s State) Reset(id uint64, offset int64) State {
	return State{ID: id, LeaderEpoch: s.LeaderEpoch, Next: offset, NextEpoch: -1}
}

// Start returns the first unfinished offset, or -1 while the position is Unset.
func (s State) Start() int64 {
	if len(s.Runs) > 0 {
		return s.Runs[0].First
	}
	if s.Next == FromStart {
		return 0
	}
	return s.Next
}

// Lag counts the unfinished offsets of a log that reaches from start to just before end. It
// returns -1 while the position is Unset.
func (s State) Lag(start, end int64) int64 {
	if s.Next == Unset {
		return -1
	}
	lag := max(end-max(s.Next, start), 0)
	for _, r := range s.Runs {
		lag += max(min(r.Last+1, end)-max(r.First, start), 0)
	}
	return lag
}

// Store keeps states at their groups' coordinators. It is safe for concurrent use.
//
// Each call is one attempt of bounded duration, and succeeds only once its write is committed.
// After any error but ErrFenced, ErrStale and ErrNoState the outcome is unknown.
type Store interface {
	// Load fences everybody who has loaded the state before, and returns it.
	Load(ctx context.Context, k Key, leaderEpoch int32) (State, error)
	// Save replaces the state. Its success also proves that there was no reset since the Load.
	Save(ctx context.Context, k Key, s State) error
}

// Settings are a group's effective configs, as far as they concern a partition's leader.
type Settings struct {
	// Earliest starts an Unset partition at the log's start. Otherwise it starts at the first
	// record no older than Lookback or, if that is 0, at the end (share.auto.offset.reset).
	Earliest bool
	Lookback time.Duration
	// ReadCommitted hides aborted and open transactions (share.isolation.level).
	ReadCommitted bool
	// LockDuration is how long a member owns a record (share.record.lock.duration.ms).
	LockDuration time.Duration
	// DeliveryLimit is how often a record is handed out at most (share.delivery.count.limit).
	DeliveryLimit int16
	// MaxLocks bounds a partition's unfinished records (share.partition.max.record.locks).
	MaxLocks int
	// Renew lets members extend their locks (share.renew.acknowledge.enable).
	Renew bool
}
