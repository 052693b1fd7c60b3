package meta

import (
	"cmp"
	"slices"
	"time"
)

// Timing holds the intervals of failure detection. All nodes should use the same.
type Timing struct {
	// HeartbeatInterval is the time between a node's heartbeats; 0 means 500 ms. After two
	// intervals of silence the controller probes the node's address.
	HeartbeatInterval time.Duration
	// SessionTimeout is the silence after which a node is fenced; 0 means 6 s.
	SessionTimeout time.Duration
	// StuckSync is how long a sync runs before its node is impaired; 0 means 5 s.
	StuckSync time.Duration
	// LeaderReturn is how long a node must be healthy to get its partitions back; 0 means 5 s.
	LeaderReturn time.Duration
}

// WithDefaults returns t with its zero fields set.
func (t Timing) WithDefaults() Timing {
	return Timing{
		HeartbeatInterval: cmp.Or(t.HeartbeatInterval, 500*time.Millisecond),
		SessionTimeout:    cmp.Or(t.SessionTimeout, 6*time.Second),
		StuckSync:         cmp.Or(t.StuckSync, 5*time.Second),
		LeaderReturn:      cmp.Or(t.LeaderReturn, 5*time.Second),
	}
}

// MaxClockOffset is how far two clocks may differ and still agree.
const MaxClockOffset = time.Minute

// sessions is what the controller has heard from each node. It is not replicated: a new
// controller gives every node a full session.
//
// Silence cannot be measured in plain time. A controller that was paused, or that heartbeats did
// not reach, would find all nodes silent and fence them for its own fault. So sessions has a
// clock of its own, which runs only while the controller is stepped on time and hears from
// some node, if only its own.
type sessions struct {
	timing   Timing
	now      time.Duration // of the latest step
	clock    time.Duration
	heard    time.Duration // clock at the latest contact with any node
	contacts uint64        // numbers all contacts, across generations
	nodes    map[int32]*session
}

// session is the state of one node. Times are on sessions.clock.
type session struct {
	contact uint64        // number of the latest contact
	heard   time.Duration // time of the latest contact
	probeAt time.Duration
	changed time.Duration // when a heartbeat last changed the broker's state

	last *Heartbeat // nil until the first one
	// originMs is the node's time of day when sessions.now was 0, which makes clocks that
	// were read at different times comparable.
	originMs int64

	// The node keeps up with the metadata if it applies the index awaited in good time.
	awaited      uint64
	awaitedSince time.Duration
}

// reset starts a generation. Every node is due for a probe: the previous controller may have died.
func (s *sessions) reset(im *Image) {
	s.nodes, s.heard = map[int32]*session{}, s.clock
	for b := range im.Brokers() {
		s.of(b.NodeID).awaited = im.Index()
	}
}

func (s *sessions) advance(now time.Duration) {
	s.clock = min(s.clock+min(now-s.now, s.timing.HeartbeatInterval), s.heard+3*s.timing.HeartbeatInterval)
	s.now = now
}

// of returns the session of a registered node.
func (s *sessions) of(node int32) *session {
	if s.nodes[node] == nil {
		s.contacts++
		s.nodes[node] = &session{contact: s.contacts, heard: s.clock, changed: s.clock, awaitedSince: s.clock}
	}
	return s.nodes[node]
}

// renew records a sign of life.
func (s *sessions) renew(node int32) *session {
	n := s.of(node)
	s.contacts++
	s.heard = s.clock
	n.contact = s.contacts
	n.heard = s.clock
	n.probeAt = s.clock + 2*s.timing.HeartbeatInterval
	return n
}

func (s *sessions) silence(node int32) time.Duration { return s.clock - s.of(node).heard }

// overdue reports whether a node has missed a heartbeat.
func (s *sessions) overdue(node int32) bool { return s.silence(node) >= 2*s.timing.HeartbeatInterval }

// impairment returns why a node that has sent a heartbeat should give up its partitions, or "".
func (s *sessions) impairment(im *Image, b *Broker) string {
	switch n := s.of(b.NodeID); {
	case n.last.DiskFull:
		return "its disk is full"
	case n.last.LongestSync >= s.timing.StuckSync && (b.Impaired || s.anyDiskResponds(im)):
		return "its disk does not complete a sync"
	case s.clock-n.awaitedSince >= s.timing.SessionTimeout:
		return "it does not keep up with the metadata"
	}
	return ""
}

// anyDiskResponds tells one stuck disk from a stall of storage that all nodes share.
func (s *sessions) anyDiskResponds(im *Image) bool {
	for b := range im.Brokers() {
		if last := s.of(b.NodeID).last; b.Eligible() && last != nil && last.LongestSync < s.timing.StuckSync/2 {
			return true
		}
	}
	return false
}

// judgeClock compares the clock of a node that has sent a heartbeat with all others. The
// controller's own has no special weight, because it may be the wrong one.
func (s *sessions) judgeClock(im *Image, node int32) HeartbeatResponse {
	var offsets []time.Duration
	agreeing := 0
	for b := range im.Brokers() {
		if other := s.of(b.NodeID); other.last != nil {
			offset := time.UnixMilli(s.of(node).originMs).Sub(time.UnixMilli(other.originMs))
			offsets = append(offsets, offset)
			if offset.Abs() <= MaxClockOffset {
				agreeing++
			}
		}
	}
	slices.SortStableFunc(offsets, func(a, b time.Duration) int { return cmp.Compare(a.Abs(), b.Abs()) })
	return HeartbeatResponse{
		ClockOffset:  offsets[len(offsets)/2],
		ClockTrusted: 2*agreeing > len(offsets) && agreeing >= min(2, im.brokers.count),
	}
}

func (s *sessions) anyClockTrusted(im *Image) bool {
	for b := range im.Brokers() {
		if s.of(b.NodeID).last != nil && s.judgeClock(im, b.NodeID).ClockTrusted {
			return true
		}
	}
	return false
}
