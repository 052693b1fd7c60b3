package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// SeekMetadata is the metadata of an offset that a user has set, by which a pipeline tells it from a consumer's offset.
// It is valid Base64, since Kafka Streams decodes the metadata of its offsets.
const SeekMetadata = "seek"

// Committed is a group's committed offset, or one to commit.
type Committed struct {
	Offset      int64
	LeaderEpoch int32 // of the last record before Offset; -1 if unknown
	Metadata    string
}

// GroupMeta identifies a member for offset commits. Generation -1 with an empty Member
// commits as a non-member, which is allowed while the group is empty.
type GroupMeta struct {
	Group      string
	Generation int32
	Member     string
	Instance   string // group.instance.id; "" if the member is dynamic
}

// FetchOffsets returns a group's committed offsets for the given partitions, or for all
// if none is given. Partitions without an offset are omitted. With requireStable it
// waits for pending transactional commits (KIP-447).
func (c *Client) FetchOffsets(ctx context.Context, group string, requireStable bool, partitions ...TopicPartition) (map[TopicPartition]Committed, error) {
	var found map[TopicPartition]Committed
	err := retry(ctx, nil, func() (err error) {
		found, err = c.fetchOffsetsOnce(ctx, group, requireStable, partitions)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("fetch offsets of group %s: %w", group, err)
	}
	return found, nil
}

func (c *Client) fetchOffsetsOnce(ctx context.Context, group string, requireStable bool, partitions []TopicPartition) (map[TopicPartition]Committed, error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.RequireStable = requireStable
	req.Group = group
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = group
	for topic, parts := range byTopic(partitions) {
		id, err := c.topicID(ctx, topic)
		if err != nil {
			return nil, err
		}
		old := kmsg.NewOffsetFetchRequestTopic()
		old.Topic, old.Partitions = topic, parts
		req.Topics = append(req.Topics, old)
		t := kmsg.NewOffsetFetchRequestGroupTopic()
		t.Topic = topic
		t.TopicID = id
		t.Partitions = parts
		g.Topics = append(g.Topics, t)
	}
	req.Groups = append(req.Groups, g)
	resp, err := req.RequestWith(ctx, c.cluster)
	if err != nil {
		return nil, err
	}
	return c.readOffsets(ctx, group, resp)
}

// readOffsets handles both response formats: one group (before version 8) or a list of groups.
func (c *Client) readOffsets(ctx context.Context, group string, resp *kmsg.OffsetFetchResponse) (map[TopicPartition]Committed, error) {
	found := map[TopicPartition]Committed{}
	add := func(topic string, partition int32, offset int64, epoch int32, metadata *string, code int16) error {
		tp := TopicPartition{topic, partition}
		if code == kerr.UnknownTopicOrPartition.Code || code == kerr.UnknownTopicID.Code {
			if c.meta.get(topic) == nil {
				return nil // a topic that does not exist has no offsets
			}
			c.meta.forget(topic) // the cached topic id is stale
		}
		if err := brokerError(code, nil, "%s", tp); err != nil {
			return err
		}
		if offset < 0 {
			return nil
		}
		o := Committed{Offset: offset, LeaderEpoch: epoch}
		if metadata != nil {
			o.Metadata = *metadata
		}
		found[tp] = o
		return nil
	}
	if err := offsetFetchError(resp.ErrorCode); err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := add(t.Topic, p.Partition, p.Offset, p.LeaderEpoch, p.Metadata, p.ErrorCode); err != nil {
				return nil, err
			}
		}
	}
	for _, g := range resp.Groups {
		if g.Group != group {
			continue
		}
		if err := offsetFetchError(g.ErrorCode); err != nil {
			return nil, err
		}
		for _, t := range g.Topics {
			name, err := c.topicName(ctx, t.Topic, t.TopicID)
			if errors.Is(err, ErrUnknownTopic) {
				continue // deleted since
			}
			if err != nil {
				return nil, err
			}
			for _, p := range t.Partitions {
				if err := add(name, p.Partition, p.Offset, p.LeaderEpoch, p.Metadata, p.ErrorCode); err != nil {
					return nil, err
				}
			}
		}
	}
	return found, nil
}

// offsetFetchError returns the error for a code. An unknown group simply has no offsets.
func offsetFetchError(code int16) error {
	if code == kerr.GroupIDNotFound.Code {
		return nil
	}
	return brokerError(code, nil, "group")
}

// CommitOffsets commits a group's offsets outside a transaction. ErrGeneration and
// ErrFenced mean that the member no longer owns the partitions.
func (c *Client) CommitOffsets(ctx context.Context, g GroupMeta, offsets map[TopicPartition]Committed) error {
	if err := retry(ctx, nil, func() error { return c.commitOffsetsOnce(ctx, g, offsets) }); err != nil {
		return fmt.Errorf("commit offsets of group %s: %w", g.Group, err)
	}
	return nil
}

func (c *Client) commitOffsetsOnce(ctx context.Context, g GroupMeta, offsets map[TopicPartition]Committed) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = g.Group
	req.Generation = g.Generation
	req.MemberID = g.Member
	req.InstanceID = optional(g.Instance)
	for topic, parts := range byTopic(slices.Collect(maps.Keys(offsets))) {
		id, err := c.topicID(ctx, topic)
		if err != nil {
			return err
		}
		t := kmsg.NewOffsetCommitRequestTopic()
		t.Topic, t.TopicID = topic, id
		for _, n := range parts {
			o := offsets[TopicPartition{topic, n}]
			p := kmsg.NewOffsetCommitRequestTopicPartition()
			p.Partition = n
			p.Offset = o.Offset
			p.LeaderEpoch = o.LeaderEpoch
			p.Metadata = &o.Metadata
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, c.cluster)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				return c.partitionError(p.ErrorCode, t.Topic, t.TopicID, p.Partition)
			}
		}
	}
	return nil
}

// partitionError returns the error of a partition in a response that may carry only its topic's id.
func (c *Client) partitionError(code int16, topic string, id [16]byte, partition int32) error {
	if topic == "" {
		topic, _ = c.meta.name(id)
	}
	return brokerError(code, nil, "%s/%d", topic, partition)
}

// topicID returns a topic's id, or zero if it was deleted. Request versions without
// topic ids can still read a deleted topic's offsets.
func (c *Client) topicID(ctx context.Context, name string) ([16]byte, error) {
	t, err := c.topic(ctx, name)
	if errors.Is(err, ErrUnknownTopic) {
		return [16]byte{}, nil
	}
	if err != nil {
		return [16]byte{}, err
	}
	return t.ID, nil
}

// topicName resolves the name of a topic in a response that may carry only its id.
func (c *Client) topicName(ctx context.Context, name string, id [16]byte) (string, error) {
	if name != "" {
		return name, nil
	}
	if n, ok := c.meta.name(id); ok {
		return n, nil
	}
	all, err := c.ListTopics(ctx)
	if err != nil {
		return "", err
	}
	for _, t := range all {
		if t.ID == id {
			c.meta.put(t)
			return t.Name, nil
		}
	}
	return "", fmt.Errorf("topic with id %x: %w", id, ErrUnknownTopic)
}

func (m *metadata) name(id [16]byte) (string, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for n, t := range m.topics {
		if t.ID == id {
			return n, true
		}
	}
	return "", false
}

// byTopic groups partitions by topic, keeping their order.
func byTopic(partitions []TopicPartition) map[string][]int32 {
	m := map[string][]int32{}
	for _, tp := range partitions {
		m[tp.Topic] = append(m[tp.Topic], tp.Partition)
	}
	return m
}

func optional(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
