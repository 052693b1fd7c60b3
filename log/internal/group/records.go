package group

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// __consumer_offsets records use Kafka's schemas, so that its tools and MirrorMaker can
// read them. A key starts with a version that also identifies the record type.
const (
	offsetKeyVersion   = 1 // 0 and 1 are offsets; 0 is read as well
	metadataKeyVersion = 2

	// Kafka 4 writes values of versions 1 and 3. Version 4 is 3 with tagged fields, of
	// which we need the topic ID; every Kafka since 3.5 reads it.
	offsetValueVersion        = 4
	offsetValueExpiresVersion = 1 // for per-commit retention
	metadataValueVersion      = 3

	// expireTag is a tagged field of version 4, an int64: the expiry time of a commit with
	// its own retention. It is ours, far from Kafka's tags; version 1 has no topic ID.
	expireTag = 10000

	// offsetRecordOverhead bounds an offset record's size, excluding names and metadata.
	offsetRecordOverhead = 80
)

// Formats is implemented by metadata that knows which records all nodes can read.
type Formats interface {
	// TaggedExpiry reports whether an offset may have both an expiry time and a topic ID.
	TaggedExpiry() bool
}

func offsetRecordKey(k offsetKey) []byte {
	key := kmsg.NewOffsetCommitKey()
	key.Version = offsetKeyVersion
	key.Group = k.group
	key.Topic = k.topic
	key.Partition = k.partition
	return key.AppendTo(nil)
}

func offsetRecordValue(o *committed) []byte {
	v := kmsg.NewOffsetCommitValue()
	v.Version = offsetValueVersion
	switch {
	case o.expireMs < 0:
	case o.topicID == [16]byte{}:
		v.Version = offsetValueExpiresVersion
	default:
		v.UnknownTags.Set(expireTag, binary.BigEndian.AppendUint64(nil, uint64(o.expireMs)))
	}
	v.Offset = o.offset
	v.LeaderEpoch = o.leaderEpoch
	v.Metadata = o.metadata
	v.CommitTimestamp = o.commitMs
	v.ExpireTimestamp = o.expireMs
	v.TopicID = o.topicID
	return v.AppendTo(nil)
}

// stageOffset stages an offset's record and sets its position.
func (s *offsetStore) stageOffset(k offsetKey, o *committed) {
	s.env.stage(offsetRecordKey(k), offsetRecordValue(o))
	o.position = s.env.position
}

func metadataKey(group string) []byte {
	key := kmsg.NewGroupMetadataKey()
	key.Version, key.Group = metadataKeyVersion, group
	return key.AppendTo(nil)
}

// stageMetadata stages the group's current generation and members.
func (g *classicGroup) stageMetadata() {
	v := kmsg.NewGroupMetadataValue()
	v.Version = metadataValueVersion
	v.ProtocolType, v.Generation = g.protocolType, g.generation
	if g.protocol != "" {
		v.Protocol = new(g.protocol)
	}
	if g.leader != "" {
		v.Leader = new(g.leader)
	}
	v.CurrentStateTimestamp = g.stateMs
	v.Members = []kmsg.GroupMetadataValueMember{}
	for _, m := range g.members {
		vm := kmsg.NewGroupMetadataValueMember()
		vm.MemberID, vm.InstanceID = m.id, m.instance
		vm.ClientID, vm.ClientHost = m.clientID, m.host
		vm.RebalanceTimeoutMillis = int32(m.rebalanceTimeout.Milliseconds())
		vm.SessionTimeoutMillis = int32(m.session.Milliseconds())
		vm.Subscription, vm.Assignment = m.metadata(g.protocol), m.assignment
		v.Members = append(v.Members, vm)
	}
	g.env.stage(metadataKey(g.id), v.AppendTo(nil))
	g.written = true
}

// decodeKey decodes an offset key or, with isGroup, a classic group key. For any other key
// it returns the version in unknown.
func decodeKey(key []byte) (k offsetKey, isGroup bool, unknown int16, err error) {
	if len(key) < 2 {
		return k, false, 0, fmt.Errorf("key of %d bytes has no version", len(key))
	}
	switch version := int16(key[0])<<8 | int16(key[1]); version {
	case 0, offsetKeyVersion:
		var o kmsg.OffsetCommitKey
		if err := o.ReadFrom(key); err != nil {
			return k, false, 0, fmt.Errorf("key of an offset: %w", err)
		}
		return offsetKey{o.Group, o.Topic, o.Partition}, false, 0, nil
	case metadataKeyVersion:
		var m kmsg.GroupMetadataKey
		if err := m.ReadFrom(key); err != nil {
			return k, false, 0, fmt.Errorf("key of a group: %w", err)
		}
		return offsetKey{group: m.Group}, true, 0, nil
	default:
		return k, false, version, nil
	}
}

func decodeOffset(value []byte) (committed, error) {
	var v kmsg.OffsetCommitValue
	if err := v.ReadFrom(value); err != nil {
		return committed{}, fmt.Errorf("value of an offset: %w", err)
	}
	o := committed{offset: v.Offset, leaderEpoch: v.LeaderEpoch, metadata: v.Metadata,
		commitMs: v.CommitTimestamp, expireMs: -1, topicID: v.TopicID}
	if v.Version == offsetValueExpiresVersion {
		o.expireMs = v.ExpireTimestamp
	}
	v.UnknownTags.Each(func(tag uint32, b []byte) {
		if tag == expireTag && len(b) == 8 {
			o.expireMs = int64(binary.BigEndian.Uint64(b))
		}
	})
	if v.Version < 3 {
		o.leaderEpoch = -1
	}
	return o, nil
}

func decodeMetadata(value []byte) (kmsg.GroupMetadataValue, error) {
	var v kmsg.GroupMetadataValue
	if err := v.ReadFrom(value); err != nil {
		return v, fmt.Errorf("value of a group: %w", err)
	}
	return v, nil
}
