package tablecache

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/logrange"
	"github.com/millrace/millrace/log/client"
)

var (
	errNoID     = errors.New("the topic has no ID, so it cannot be told from a recreated one")
	errNoLeader = errors.New("a partition has no leader")
)

// State identifies the records that a topic has at one time. Compaction does not change it.
type State struct {
	topic        string
	id           [16]byte
	leaderEpochs []int32 // by partition
	starts, ends logrange.Offsets
}

// ReadState returns the state of a topic up to an end.
func ReadState(ctx context.Context, cluster client.Cluster, topic string, end client.OffsetSpec) (State, error) {
	c := client.New(cluster, client.Options{})
	described, err := c.DescribeTopic(ctx, topic)
	if err != nil {
		return State{}, err
	}
	if described.ID == [16]byte{} {
		return State{}, errNoID
	}
	s := State{topic: topic, id: described.ID}
	for _, p := range described.Partitions {
		if p.Leader < 0 {
			return State{}, errNoLeader
		}
		s.leaderEpochs = append(s.leaderEpochs, p.LeaderEpoch)
	}
	s.starts, s.ends, err = logrange.Bounds(ctx, c, end, logrange.Partitions(topic, len(described.Partitions))...)
	return s, err
}

// CanRead reports whether the brokers let cluster read all of the topics now.
func CanRead(ctx context.Context, cluster client.Cluster, topics ...string) bool {
	rights, err := client.New(cluster, client.Options{}).TopicRights(ctx, topics...)
	return err == nil && !slices.ContainsFunc(topics, func(topic string) bool { return rights[topic].Allowed&client.ReadOperation == 0 })
}

// Equal reports whether no record was added or deleted between two states.
func (s State) Equal(other State) bool {
	return s.sameLog(other) && maps.Equal(s.starts, other.starts) && maps.Equal(s.ends, other.ends)
}

// continues reports whether s includes the offsets at which an earlier state has ended.
func (s State) continues(earlier State) bool {
	for tp, end := range earlier.ends {
		if end < s.starts[tp] || end > s.ends[tp] {
			return false
		}
	}
	return s.sameLog(earlier)
}

// sameLog reports whether an offset means the same in both states. After an unclean election it does not.
func (s State) sameLog(other State) bool {
	return s.id == other.id && slices.Equal(s.leaderEpochs, other.leaderEpochs)
}
