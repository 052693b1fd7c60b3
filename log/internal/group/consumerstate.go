package group

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// consumerState holds the members and assignments of a consumer group (KIP-848). Its
// methods use no clock, write no records and send no responses.
//
// A classic rebalance stops every member until the slowest has rejoined. Simply handing
// out a new assignment would instead give a partition two consumers whenever the new owner
// hears first. So three things advance independently: the group epoch, which counts
// changes to members, subscriptions and topics; the target assignment for one epoch; and
// each member's current assignment. A member reconciles through its own heartbeats: it
// revokes partitions and acknowledges that, enters the target epoch, and then receives
// partitions as others release them.
//
//  1. A partition has at most one owner, from its assignment until the member acknowledges
//     the revocation, leaves or times out.
//  2. A member epoch is the target epoch that the member has reached. It advances only
//     when nothing is left to revoke.
//  3. All state except the indexes and soft state is in the log, one key per item. Any
//     replay in which each key's last record wins restores it, so compaction is safe.
type consumerState struct {
	epoch       int32 // group epoch, from 1
	hash        int64 // metadataHash at the last epoch bump
	targetEpoch int32 // group epoch that target was computed for

	members map[string]*consumerMember
	target  map[string]partitions // by member ID
	regexes map[string]*regex
	// legacy is set if the log has a Kafka 4.0 partition metadata record (key version 4).
	// The next epoch bump deletes it.
	legacy bool

	// Indexes, rebuilt after replay.
	static map[string]*consumerMember // by group.instance.id
	owner  map[topicPartition]string  // member ID
	names  map[string]int             // topic -> number of members subscribed by name

	// Soft state, lost on reload.
	seen        uint64 // metadata version that hash was last checked against, or 0
	recheck     bool   // subscriptions changed since that check
	matchedAt   time.Duration
	everMatched bool // matchedAt is set
}

// topicPartition is a partition of a topic, which may have been deleted since.
type topicPartition struct {
	topic [16]byte
	index int32
}

func compareIDs(a, b [16]byte) int { return slices.Compare(a[:], b[:]) }

func compareTopicPartitions(a, b topicPartition) int {
	return cmp.Or(compareIDs(a.topic, b.topic), cmp.Compare(a.index, b.index))
}

// partitions maps partitions to their assignment epochs, which a target ignores.
type partitions map[topicPartition]int32

func (p partitions) sorted() []topicPartition {
	return slices.SortedFunc(maps.Keys(p), compareTopicPartitions)
}

func (p partitions) has(tp topicPartition) bool { _, ok := p[tp]; return ok }

// sameKeys reports whether two sets have the same partitions.
func (p partitions) sameKeys(q partitions) bool {
	return maps.EqualFunc(p, q, func(_, _ int32) bool { return true })
}

func newConsumerState() *consumerState {
	return &consumerState{members: map[string]*consumerMember{}, target: map[string]partitions{}, regexes: map[string]*regex{},
		static: map[string]*consumerMember{}, owner: map[topicPartition]string{}, names: map[string]int{}}
}

// isZero reports whether tombstones have deleted all of the group's records.
func (cg *consumerState) isZero() bool {
	return cg.epoch == 0 && len(cg.members) == 0 && len(cg.target) == 0 && len(cg.regexes) == 0 && cg.targetEpoch == 0 && !cg.legacy
}

// sortedIDs returns the member IDs in order.
func (cg *consumerState) sortedIDs() []string { return slices.Sorted(maps.Keys(cg.members)) }

// state returns the group's state as Kafka's tools show it.
func (cg *consumerState) state() string {
	switch {
	case len(cg.members) == 0:
		return "Empty"
	case cg.epoch > cg.targetEpoch:
		return "Assigning"
	}
	for _, m := range cg.members {
		if !m.reached(cg.targetEpoch) {
			return "Reconciling"
		}
	}
	return "Stable"
}

// classicMembers returns the number of classic members.
func (cg *consumerState) classicMembers() int {
	n := 0
	for _, m := range cg.members {
		if m.classic != nil {
			n++
		}
	}
	return n
}

// assignorName returns the assignor that most members request. Ties go to the default,
// then to the first name alphabetically.
func (cg *consumerState) assignorName() string {
	votes := map[string]int{}
	for _, m := range cg.members {
		if m.assignor != nil {
			votes[*m.assignor]++
		}
	}
	best := defaultAssignor
	for _, name := range slices.Sorted(maps.Keys(votes)) {
		if votes[name] > votes[best] {
			best = name
		}
	}
	return best
}

// free reports whether no member other than m owns the partition.
func (cg *consumerState) free(tp topicPartition, m *consumerMember) bool {
	id, owned := cg.owner[tp]
	return !owned || id == m.id
}

// release removes the member's partitions from the owner index.
func (cg *consumerState) release(m *consumerMember) {
	for _, p := range []partitions{m.assigned, m.revoking} {
		for tp := range p {
			if cg.owner[tp] == m.id {
				delete(cg.owner, tp)
			}
		}
	}
}

// claim adds the member's partitions to the owner index. It drops any that another member
// owns, which happens only with a log from another implementation.
func (cg *consumerState) claim(m *consumerMember) {
	for _, p := range []partitions{m.assigned, m.revoking} {
		for _, tp := range p.sorted() {
			if cg.free(tp, m) {
				cg.owner[tp] = m.id
			} else {
				delete(p, tp)
			}
		}
	}
}

// buildIndexes derives the indexes from the members.
func (cg *consumerState) buildIndexes() {
	for _, id := range cg.sortedIDs() {
		m := cg.members[id]
		if m.instance != nil {
			cg.static[*m.instance] = m
		}
		cg.claim(m)
		cg.subscribe(m.topics, 1)
	}
	cg.recheck = true
}

// subscribe adjusts the topics' subscriber counts by 1 or -1.
func (cg *consumerState) subscribe(topics []string, by int) {
	for _, t := range topics {
		if cg.names[t] += by; cg.names[t] <= 0 {
			delete(cg.names, t)
		}
	}
	cg.recheck = true
}

// subscribed reports whether a member subscribes to the topic.
func (cg *consumerState) subscribed(topic string) bool {
	if cg.names[topic] > 0 {
		return true
	}
	for _, r := range cg.regexes {
		if _, ok := slices.BinarySearch(r.topics, topic); ok {
			return true
		}
	}
	return false
}

// topics returns the group's subscribed topics in order.
func (cg *consumerState) topics() []string {
	all := slices.Collect(maps.Keys(cg.names))
	for _, r := range cg.regexes {
		all = append(all, r.topics...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (cg *consumerState) empty() bool { return len(cg.members) == 0 }

func (cg *consumerState) retentionStart(topic string, commitMs int64) (int64, bool) {
	return commitMs, !cg.subscribed(topic)
}

func (cg *consumerState) summary() Summary {
	return Summary{Type: "consumer", State: cg.state(), ProtocolType: consumerProtocol, Members: len(cg.members)}
}

// staticMember returns the member with that instance ID, or nil. instance may be nil.
func (cg *consumerState) staticMember(instance *string) *consumerMember {
	if instance == nil {
		return nil
	}
	return cg.static[*instance]
}
