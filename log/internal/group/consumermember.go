package group

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// memberState is a member's reconciliation state, numbered as in Kafka.
type memberState int8

const (
	// memberStable: the member owns the whole target assignment of its epoch.
	memberStable memberState = 0
	// memberUnrevoked: the member must revoke partitions before its epoch advances.
	memberUnrevoked memberState = 1
	// memberUnreleased: the member waits for other members to revoke partitions.
	memberUnreleased memberState = 2
)

// Special member epochs in a heartbeat.
const (
	joiningEpoch     = 0  // join, or come back after being fenced
	leavingEpoch     = -1 // leave
	staticLeaveEpoch = -2 // leave; a process with the same instance ID will be back
)

// memberMetadata holds a member's identity, subscription and settings.
type memberMetadata struct {
	instance, rack   *string
	clientID, host   string
	topics           []string // subscribed by name; sorted, unique
	regex            string   // subscribed by pattern; "" none
	rebalanceTimeout time.Duration
	assignor         *string
	classic          *classicMetadata // nil for members of the consumer protocol
}

// classicMetadata is the additional metadata of a classic member.
type classicMetadata struct {
	session   time.Duration
	protocols []kmsg.JoinGroupRequestProtocol // in order of preference
}

func (p *memberMetadata) equal(q *memberMetadata) bool {
	return equalStrings(p.instance, q.instance) && equalStrings(p.rack, q.rack) && p.clientID == q.clientID && p.host == q.host &&
		slices.Equal(p.topics, q.topics) && p.regex == q.regex && p.rebalanceTimeout == q.rebalanceTimeout &&
		equalStrings(p.assignor, q.assignor) && p.classic.equal(q.classic)
}

func (p *classicMetadata) equal(q *classicMetadata) bool {
	if p == nil || q == nil {
		return p == q
	}
	return p.session == q.session && sameProtocols(p.protocols, q.protocols)
}

func equalStrings(a, b *string) bool {
	if a == nil || b == nil {
		return a == b
	}
	return *a == *b
}

// sameSubscription reports whether p and q have equal topics and patterns.
func (p *memberMetadata) sameSubscription(q *memberMetadata) bool {
	return slices.Equal(p.topics, q.topics) && p.regex == q.regex
}

// currentAssignment is a member's progress towards its target assignment.
type currentAssignment struct {
	epoch    int32 // target epoch reached, or staticLeaveEpoch
	previous int32 // previous epoch, still valid if a response was lost
	state    memberState
	assigned partitions // partitions that the member may consume
	revoking partitions // partitions pending revocation
}

func (s *currentAssignment) equal(q *currentAssignment) bool {
	return s.epoch == q.epoch && s.previous == q.previous && s.state == q.state &&
		maps.Equal(s.assigned, q.assigned) && maps.Equal(s.revoking, q.revoking)
}

// consumerMember is a member of a consumer group.
type consumerMember struct {
	id string
	memberMetadata
	currentAssignment
	hasMetadata, hasAssignment bool // which of its records replay has seen
}

func newConsumerMember(id string) *consumerMember {
	return &consumerMember{id: id, currentAssignment: currentAssignment{assigned: partitions{}, revoking: partitions{}}}
}

// reached reports whether the member is fully reconciled to targetEpoch.
func (m *consumerMember) reached(targetEpoch int32) bool {
	return m.state == memberStable && m.epoch == targetEpoch
}

// heldSince returns the assignment epoch of an assigned or revoking partition.
func (m *consumerMember) heldSince(tp topicPartition) (epoch int32, ok bool) {
	if epoch, ok = m.assigned[tp]; !ok {
		epoch, ok = m.revoking[tp]
	}
	return epoch, ok
}

// protocol returns the protocol that a classic member is told to use. The coordinator
// computes the assignment, so the choice affects only that client.
func (p *classicMetadata) protocol() string { return p.protocols[0].Name }

// names returns a sorted copy of topics without duplicates.
func names(topics []string) []string {
	topics = slices.Clone(topics)
	slices.Sort(topics)
	return slices.Compact(topics)
}
