package group

import (
	"cmp"
	"slices"
)

// consumerProtocol is the only protocol type whose member metadata we can parse.
const consumerProtocol = "consumer"

// offsetKey names a committed offset.
type offsetKey struct {
	group, topic string
	partition    int32
}

func compareKeys(a, b offsetKey) int {
	return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
}

// committed is an offset committed by a member, a standalone consumer or a transaction.
type committed struct {
	offset      int64
	leaderEpoch int32 // of the last consumed record, or -1
	metadata    string
	commitMs    int64
	expireMs    int64 // -1 unless the commit set its own retention
	topicID     [16]byte
	// position orders commits in the log. The later wins, whenever its transaction ends.
	position int64
}

// offsetStore holds the offsets of a partition's groups: those that are visible and those
// pending in open transactions. It knows groups only by ID.
type offsetStore struct {
	env           *env
	visible       map[string]groupOffsets // by group
	producers     map[int64]*producer
	pending       map[offsetKey]int // number of open transactions that committed the offset
	pendingGroups map[string]int    // the same, summed by group
}

type groupOffsets map[string]map[int32]committed // by topic and partition

func newOffsetStore(e *env) *offsetStore {
	return &offsetStore{env: e, visible: map[string]groupOffsets{}, producers: map[int64]*producer{},
		pending: map[offsetKey]int{}, pendingGroups: map[string]int{}}
}

// get returns a visible offset.
func (s *offsetStore) get(k offsetKey) (committed, bool) {
	o, ok := s.visible[k.group][k.topic][k.partition]
	return o, ok
}

// hasCommitted reports whether the group has visible offsets.
func (s *offsetStore) hasCommitted(group string) bool { return len(s.visible[group]) > 0 }

// has reports whether the group has visible or pending offsets.
func (s *offsetStore) has(group string) bool {
	return s.hasCommitted(group) || s.pendingGroups[group] > 0
}

// store makes an offset visible, unless a later commit already is.
func (s *offsetStore) store(k offsetKey, o committed) {
	byPartition := s.visible[k.group][k.topic]
	if byPartition == nil {
		if s.visible[k.group] == nil {
			s.visible[k.group] = groupOffsets{}
		}
		byPartition = map[int32]committed{}
		s.visible[k.group][k.topic] = byPartition
	}
	if old, ok := byPartition[k.partition]; !ok || old.position < o.position {
		byPartition[k.partition] = o
	}
}

// drop removes an offset, visible or pending, and reports whether it existed.
func (s *offsetStore) drop(k offsetKey) bool {
	_, ok := s.get(k)
	byTopic := s.visible[k.group]
	delete(byTopic[k.topic], k.partition)
	if len(byTopic[k.topic]) == 0 {
		delete(byTopic, k.topic)
	}
	if len(byTopic) == 0 {
		delete(s.visible, k.group)
	}
	return s.dropPending(k) || ok
}

// topics returns the topics of a group's visible offsets, in order.
func (s *offsetStore) topics(group string) []string { return sortedKeys(s.visible[group]) }

// partitions returns the partitions of a group's visible offsets in a topic, in order.
func (s *offsetStore) partitions(group, topic string) []int32 {
	return sortedKeys(s.visible[group][topic])
}

// delete drops an offset and, if it existed, stages its tombstone.
func (s *offsetStore) delete(k offsetKey) {
	if s.drop(k) {
		s.env.stage(offsetRecordKey(k), nil)
	}
}

// deleteFunc deletes the group's matching offsets, visible or pending, in key order and
// returns their number.
func (s *offsetStore) deleteFunc(group string, match func(offsetKey) bool) int {
	var keys []offsetKey
	for topic, byPartition := range s.visible[group] {
		for p := range byPartition {
			keys = append(keys, offsetKey{group, topic, p})
		}
	}
	for k := range s.pending {
		if k.group == group {
			keys = append(keys, k)
		}
	}
	keys = slices.DeleteFunc(keys, func(k offsetKey) bool { return !match(k) })
	slices.SortFunc(keys, compareKeys)
	keys = slices.Compact(keys)
	for _, k := range keys {
		s.delete(k)
	}
	return len(keys)
}
