package group

import (
	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/millrace/millrace/log/internal/share"
)

// Share group records have key versions of our own, far from Kafka's. Their values are framed
// like those of consumer groups. docs/internals/storage-format.md has the layouts.
const (
	shareEpochKey  = 10000
	shareMemberKey = 10001
	shareStateKey  = 10002
)

type shareKey struct {
	kind      int16
	group     string
	member    string         // for shareMemberKey
	partition topicPartition // for shareStateKey
}

func isShareKey(version int16) bool { return version >= shareEpochKey && version <= shareStateKey }

func (k shareKey) encode() []byte {
	b := kbin.AppendString(kbin.AppendInt16(make([]byte, 0, 24+len(k.group)), k.kind), k.group)
	switch k.kind {
	case shareMemberKey:
		b = kbin.AppendString(b, k.member)
	case shareStateKey:
		b = kbin.AppendInt32(kbin.AppendUuid(b, k.partition.topic), k.partition.index)
	}
	return b
}

func decodeShareKey(key []byte) (shareKey, error) {
	b := kbin.Reader{Src: key}
	k := shareKey{kind: b.Int16(), group: b.String()}
	switch k.kind {
	case shareMemberKey:
		k.member = b.String()
	case shareStateKey:
		k.partition = topicPartition{b.Uuid(), b.Int32()}
	}
	return k, b.Complete()
}

func (e shareEpoch) encode() []byte {
	b := kbin.AppendInt32(valueWriter(), e.epoch)
	return noTags(kbin.AppendInt64(kbin.AppendInt64(b, e.hash), e.beganMs))
}

func readShareEpoch(b *valueReader) shareEpoch { return shareEpoch{b.Int32(), b.Int64(), b.Int64()} }

func (m *shareMember) encode() []byte {
	b := kbin.AppendInt32(kbin.AppendInt32(valueWriter(), m.epoch), m.previous)
	b = kbin.AppendCompactNullableString(b, m.rack)
	b = kbin.AppendCompactString(kbin.AppendCompactString(b, m.clientID), m.host)
	b = kbin.AppendCompactArrayLen(b, len(m.topics))
	for _, topic := range m.topics {
		b = kbin.AppendCompactString(b, topic)
	}
	return noTags(b)
}

func readShareMember(b *valueReader) *shareMember {
	return &shareMember{epoch: b.Int32(), previous: b.Int32(), rack: b.CompactNullableString(),
		clientID: b.CompactString(), host: b.CompactString(), topics: names(b.strings())}
}

// encode writes each run relative to the one before, which mostly takes three bytes.
func (s shareState) encode() []byte {
	b := kbin.AppendCompactString(valueWriter(), s.topic)
	b = kbin.AppendInt32(kbin.AppendInt64(b, int64(s.ID)), s.LeaderEpoch)
	b = kbin.AppendInt64(kbin.AppendInt64(b, int64(s.Sequence)), s.Next)
	b = kbin.AppendCompactArrayLen(kbin.AppendInt32(b, s.NextEpoch), len(s.Runs))
	var last int64
	for _, r := range s.Runs {
		b = kbin.AppendVarlong(kbin.AppendVarlong(b, r.First-last), r.Last-r.First)
		b, last = kbin.AppendVarint(b, int32(r.Deliveries)), r.Last
	}
	return noTags(b)
}

func readShareState(b *valueReader) shareState {
	s := shareState{b.CompactString(), share.State{ID: uint64(b.Int64()), LeaderEpoch: b.Int32(), Sequence: uint64(b.Int64()), Next: b.Int64(), NextEpoch: b.Int32()}}
	var last int64
	s.Runs = readArray(b, func() share.Run {
		first := last + b.Varlong()
		last = first + b.Varlong()
		return share.Run{First: first, Last: last, Deliveries: int16(b.Varint())}
	})
	return s
}

// replayShare applies a share group record. Like replayConsumer, it treats each key independently.
func (c *Core) replayShare(key, value []byte) (group string, err error) {
	k, err := decodeShareKey(key)
	if err != nil {
		return k.group, err
	}
	g := c.replayedShares[k.group]
	if g == nil {
		g = newShareGroup()
		c.replayedShares[k.group] = g
	}
	switch gone := value == nil; {
	case k.kind == shareEpochKey && gone:
		delete(c.replayedShares, k.group) // the last of a group's tombstones
	case k.kind == shareEpochKey:
		g.shareEpoch, err = decodeValue(value, readShareEpoch)
	case k.kind == shareMemberKey && gone:
		delete(g.members, k.member)
	case k.kind == shareMemberKey:
		g.members[k.member], err = decodeValue(value, readShareMember)
	case gone:
		delete(g.states, k.partition)
	default:
		g.states[k.partition], err = decodeValue(value, readShareState)
	}
	return k.group, err
}
