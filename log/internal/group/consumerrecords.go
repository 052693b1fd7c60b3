package group

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Consumer group records, in Kafka's schemas. A key holds a version that identifies the
// record type, the group ID and often a member ID or regex. All values use version 0,
// which is flexible.
const (
	groupEpochKey        = 3  // ConsumerGroupMetadata
	partitionMetadataKey = 4  // ConsumerGroupPartitionMetadata, of Kafka 4.0
	memberMetadataKey    = 5  // ConsumerGroupMemberMetadata
	targetEpochKey       = 6  // ConsumerGroupTargetAssignmentMetadata
	memberTargetKey      = 7  // ConsumerGroupTargetAssignmentMember
	currentAssignmentKey = 8  // ConsumerGroupCurrentMemberAssignment
	regexKey             = 16 // ConsumerGroupRegularExpression

	consumerValueVersion = 0
)

// consumerKey encodes a key. subkey is the member ID or regex, if the type has one.
func consumerKey(version int16, group, subkey string) []byte {
	b := kbin.AppendInt16(nil, version)
	b = kbin.AppendString(b, group)
	if hasSubkey(version) {
		b = kbin.AppendString(b, subkey)
	}
	return b
}

func hasSubkey(version int16) bool {
	switch version {
	case memberMetadataKey, memberTargetKey, currentAssignmentKey, regexKey:
		return true
	}
	return false
}

// isConsumerKey reports whether a key version belongs to a consumer group record.
func isConsumerKey(version int16) bool {
	return version >= groupEpochKey && version <= currentAssignmentKey || version == regexKey
}

func decodeConsumerKey(key []byte) (group, subkey string, err error) {
	b := kbin.Reader{Src: key}
	version := b.Int16()
	group = b.String()
	if hasSubkey(version) {
		subkey = b.String()
	}
	if err := b.Complete(); err != nil {
		return "", "", fmt.Errorf("key of version %d: %w", version, err)
	}
	return group, subkey, nil
}

// valueWriter starts a value with its version.
func valueWriter() []byte { return kbin.AppendInt16(nil, consumerValueVersion) }

// appendTag appends a tagged field. The caller writes the field count first.
func appendTag(dst []byte, tag uint32, field []byte) []byte {
	dst = kbin.AppendUvarint(dst, tag)
	dst = kbin.AppendUvarint(dst, uint32(len(field)))
	return append(dst, field...)
}

// noTags ends a structure without tagged fields.
func noTags(dst []byte) []byte { return kbin.AppendUvarint(dst, 0) }

// epochValue encodes the group epoch, with the metadata hash in tag 0.
func epochValue(epoch int32, hash int64) []byte {
	b := kbin.AppendInt32(valueWriter(), epoch)
	if hash == 0 {
		return noTags(b)
	}
	return appendTag(kbin.AppendUvarint(b, 1), 0, kbin.AppendInt64(nil, hash))
}

func targetEpochValue(epoch int32) []byte {
	return noTags(kbin.AppendInt32(valueWriter(), epoch))
}

func targetValue(target partitions) []byte {
	b := valueWriter()
	topics := byTopic(target)
	b = kbin.AppendCompactArrayLen(b, len(topics))
	for _, t := range topics {
		b = appendTopic(b, t)
		b = noTags(b)
	}
	return noTags(b)
}

// currentAssignmentValue encodes s, with assignment epochs in each topic's tag 0
// (KIP-1251).
func currentAssignmentValue(s *currentAssignment) []byte {
	b := kbin.AppendInt32(valueWriter(), s.epoch)
	b = kbin.AppendInt32(b, s.previous)
	b = kbin.AppendInt8(b, int8(s.state))
	for _, p := range []partitions{s.assigned, s.revoking} {
		topics := byTopic(p)
		b = kbin.AppendCompactArrayLen(b, len(topics))
		for _, t := range topics {
			b = appendTopic(b, t)
			epochs := kbin.AppendCompactArrayLen(nil, len(t.partitions))
			for _, i := range t.partitions {
				epochs = kbin.AppendInt32(epochs, p[topicPartition{t.id, i}])
			}
			b = appendTag(kbin.AppendUvarint(b, 1), 0, epochs)
		}
	}
	return noTags(b)
}

// topicPartitions are partitions of one topic.
type topicPartitions struct {
	id         [16]byte
	partitions []int32
}

// byTopic groups partitions by topic, in order.
func byTopic(p partitions) []topicPartitions {
	var topics []topicPartitions
	for _, tp := range p.sorted() {
		if n := len(topics); n == 0 || topics[n-1].id != tp.topic {
			topics = append(topics, topicPartitions{id: tp.topic})
		}
		t := &topics[len(topics)-1]
		t.partitions = append(t.partitions, tp.index)
	}
	return topics
}

func appendTopic(b []byte, t topicPartitions) []byte {
	b = kbin.AppendUuid(b, t.id)
	b = kbin.AppendCompactArrayLen(b, len(t.partitions))
	for _, p := range t.partitions {
		b = kbin.AppendInt32(b, p)
	}
	return b
}

// memberMetadataValue encodes p, with the classic metadata in tag 0.
func memberMetadataValue(p *memberMetadata) []byte {
	b := kbin.AppendCompactNullableString(valueWriter(), p.instance)
	b = kbin.AppendCompactNullableString(b, p.rack)
	b = kbin.AppendCompactString(b, p.clientID)
	b = kbin.AppendCompactString(b, p.host)
	b = appendStrings(b, p.topics)
	b = kbin.AppendCompactString(b, p.regex)
	b = kbin.AppendInt32(b, int32(p.rebalanceTimeout.Milliseconds()))
	b = kbin.AppendCompactNullableString(b, p.assignor)
	if p.classic == nil {
		return noTags(b)
	}
	c := kbin.AppendInt8(nil, 1) // not null
	c = kbin.AppendInt32(c, int32(p.classic.session.Milliseconds()))
	c = kbin.AppendCompactArrayLen(c, len(p.classic.protocols))
	for _, proto := range p.classic.protocols {
		c = kbin.AppendCompactString(c, proto.Name)
		c = noTags(kbin.AppendCompactBytes(c, proto.Metadata))
	}
	return appendTag(kbin.AppendUvarint(b, 1), 0, noTags(c))
}

func regexValue(r *regex) []byte {
	b := appendStrings(valueWriter(), r.topics)
	b = kbin.AppendInt64(b, int64(r.version))
	return noTags(kbin.AppendInt64(b, r.resolvedMs))
}

func appendStrings(b []byte, s []string) []byte {
	b = kbin.AppendCompactArrayLen(b, len(s))
	for _, one := range s {
		b = kbin.AppendCompactString(b, one)
	}
	return b
}

// valueReader decodes a value. After an error, which Complete reports, it returns zeros.
type valueReader struct{ kbin.Reader }

func readValue(value []byte) (*valueReader, error) {
	b := &valueReader{kbin.Reader{Src: value}}
	if v := b.Int16(); v != consumerValueVersion {
		return nil, fmt.Errorf("value of version %d, want %d", v, consumerValueVersion)
	}
	return b, nil
}

// tags calls known for each tagged field.
func (b *valueReader) tags(known func(tag uint32, field *valueReader)) {
	for n := b.Uvarint(); n > 0 && b.Ok(); n-- {
		tag, size := b.Uvarint(), b.Uvarint()
		field := &valueReader{kbin.Reader{Src: b.Span(int(size))}}
		if b.Ok() && known != nil {
			known(tag, field)
		}
	}
}

func (b *valueReader) strings() []string { return readArray(b, b.CompactString) }
func (b *valueReader) ints() []int32     { return readArray(b, b.Int32) }

func readArray[T any](b *valueReader, element func() T) []T {
	s := make([]T, max(b.CompactArrayLen(), 0))
	for i := range s {
		s[i] = element()
	}
	return s
}

// partitions reads topic partitions and their optional assignment epochs.
func (b *valueReader) partitions() partitions {
	p := partitions{}
	for range max(b.CompactArrayLen(), 0) {
		id, indexes := b.Uuid(), b.ints()
		for _, i := range indexes {
			p[topicPartition{id, i}] = 0
		}
		b.tags(func(tag uint32, field *valueReader) {
			if tag != 0 {
				return
			}
			for n, epoch := range field.ints() {
				if n < len(indexes) {
					p[topicPartition{id, indexes[n]}] = epoch
				}
			}
		})
		if !b.Ok() {
			break
		}
	}
	return p
}

func decodeEpoch(value []byte) (epoch int32, hash int64, err error) {
	b, err := readValue(value)
	if err != nil {
		return 0, 0, err
	}
	epoch = b.Int32()
	b.tags(func(tag uint32, field *valueReader) {
		if tag == 0 {
			hash = field.Int64()
		}
	})
	return epoch, hash, b.Complete()
}

// decodeValue reads a value's fields with read, and skips its tagged fields.
func decodeValue[T any](value []byte, read func(*valueReader) T) (v T, err error) {
	b, err := readValue(value)
	if err != nil {
		return v, err
	}
	v = read(b)
	b.tags(nil)
	return v, b.Complete()
}

func decodeTargetEpoch(value []byte) (int32, error) { return decodeValue(value, (*valueReader).Int32) }

func decodeTarget(value []byte) (partitions, error) {
	return decodeValue(value, (*valueReader).partitions)
}

func decodeCurrentAssignment(value []byte) (currentAssignment, error) {
	return decodeValue(value, func(b *valueReader) (s currentAssignment) {
		s.epoch = b.Int32()
		s.previous = b.Int32()
		s.state = memberState(b.Int8())
		s.assigned, s.revoking = b.partitions(), b.partitions()
		return s
	})
}

func decodeMemberMetadata(value []byte) (p memberMetadata, err error) {
	b, err := readValue(value)
	if err != nil {
		return p, err
	}
	p.instance, p.rack = b.CompactNullableString(), b.CompactNullableString()
	p.clientID, p.host = b.CompactString(), b.CompactString()
	p.topics = names(b.strings())
	p.regex = text(b.CompactNullableString())
	p.rebalanceTimeout = time.Duration(b.Int32()) * time.Millisecond
	p.assignor = b.CompactNullableString()
	var inner error
	b.tags(func(tag uint32, field *valueReader) {
		if tag == 0 && field.Int8() == 1 {
			p.classic, inner = decodeClassicMetadata(field)
		}
	})
	if inner != nil {
		return p, inner
	}
	return p, b.Complete()
}

func decodeClassicMetadata(b *valueReader) (*classicMetadata, error) {
	c := &classicMetadata{session: time.Duration(b.Int32()) * time.Millisecond}
	for range max(b.CompactArrayLen(), 0) {
		p := kmsg.NewJoinGroupRequestProtocol()
		p.Name, p.Metadata = b.CompactString(), b.CompactBytes()
		b.tags(nil)
		c.protocols = append(c.protocols, p)
		if !b.Ok() {
			break
		}
	}
	b.tags(nil)
	if err := b.Complete(); err != nil {
		return nil, err
	}
	if len(c.protocols) == 0 {
		return nil, fmt.Errorf("classic member without protocols")
	}
	return c, nil
}

func decodeRegex(value []byte) (*regex, error) {
	return decodeValue(value, func(b *valueReader) *regex {
		return &regex{topics: names(b.strings()), version: uint64(b.Int64()), resolvedMs: b.Int64()}
	})
}
