package logview

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// ErrIncomplete is wrapped by the error of a list that lacks some node's share.
var ErrIncomplete = errors.New("the list is incomplete")

// ListedGroup is a group as its coordinator lists it.
type ListedGroup struct {
	Group        string `json:"group"`
	Type         string `json:"type"` // classic, consumer (KIP-848) or share; Kafka has more
	State        string `json:"state"`
	ProtocolType string `json:"protocol_type"`
	Coordinator  int32  `json:"coordinator"`
}

// GroupLag is a group with the topics in which it has committed offsets.
type GroupLag struct {
	ListedGroup
	Pipeline bool     `json:"pipeline"`
	Topics   []string `json:"topics"`
	Lag      *int64   `json:"lag"` // nil unless it is known for every partition
}

// ListGroups returns the groups in the given states, or all, in order of name. With an error
// it still returns those of the nodes that answered.
func (v *View) ListGroups(ctx context.Context, states ...string) ([]ListedGroup, error) {
	requests := toAll(v, func() *kmsg.ListGroupsRequest { return &kmsg.ListGroupsRequest{StatesFilter: states} })
	answers := askNodes[*kmsg.ListGroupsResponse](ctx, v, requests)
	groups := []ListedGroup{}
	var failure error
	for _, node := range sortedKeys(requests) {
		resp := answers[node]
		if resp == nil {
			failure = fmt.Errorf("%w: %w", ErrIncomplete, v.silent[node])
			continue
		}
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			failure = fmt.Errorf("%w: node %d: %w", ErrIncomplete, node, err)
			v.note("groups of node %d are missing (%v)", node, err)
		}
		for _, g := range resp.Groups {
			groups = append(groups, ListedGroup{g.Group, cmp.Or(strings.ToLower(g.GroupType), "classic"), g.GroupState, g.ProtocolType, node})
		}
	}
	slices.SortFunc(groups, func(a, b ListedGroup) int { return cmp.Compare(a.Group, b.Group) })
	// Two nodes may list a group while its coordinator moves.
	return slices.CompactFunc(groups, func(a, b ListedGroup) bool { return a.Group == b.Group }), failure
}

// Groups lists the groups with their lag. If topic is not "", only that topic and its groups count.
func (v *View) Groups(ctx context.Context, topic string) []GroupLag {
	listed, _ := v.ListGroups(ctx) // Missing has the cause
	if t := v.topics[topicname.ConsumerOffsets]; t != nil &&
		slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader < 0 }) {
		v.note("part of %s has no leader, so groups may be missing", topicname.ConsumerOffsets)
	}
	committed, read := v.commitsOfAll(ctx, listed), map[client.TopicPartition]bool{}
	for group, offsets := range committed {
		maps.DeleteFunc(offsets, func(tp client.TopicPartition, _ commit) bool { return topic != "" && tp.Topic != topic })
		for _, tp := range wholeTopics(v, group, offsets) {
			c := offsets[tp] // the zero commit is before the start
			offsets[tp], read[tp] = c, true
		}
	}
	bounds := v.Bounds(ctx, sortedPartitions(read), Target{}, client.ReadUncommitted)
	groups := []GroupLag{}
	for _, g := range listed {
		if topics, lag := committed[g.Group].lag(bounds); topic == "" || len(topics) > 0 {
			groups = append(groups, GroupLag{g, v.IsPipeline(g.Group), topics, lag})
		}
	}
	return groups
}

// IsPipeline reports whether a group holds the positions of the pipeline of the same name.
func (v *View) IsPipeline(group string) bool {
	t := v.topics[group+topicname.SplitsSuffix]
	return t != nil && (len(t.Partitions) == 1 || v.topics[group+topicname.StatusSuffix] != nil)
}

func (v *View) hidden(group, topic string) bool {
	return v.opts.HideSplits && v.holdsEpoch(group, topic)
}

// holdsEpoch reports whether a topic is one in which a pipeline commits offsets, but which is not its input.
func (v *View) holdsEpoch(group, topic string) bool {
	return (topic == group+topicname.SplitsSuffix || topic == group+topicname.ShardsSuffix) && v.IsPipeline(group)
}

// wholeTopics returns some partitions of a group, and the others of their topics, in order. A consumer reads those too.
func wholeTopics[V any](v *View, group string, some map[client.TopicPartition]V) []client.TopicPartition {
	all, topics := map[client.TopicPartition]bool{}, map[string]bool{}
	for tp := range some {
		all[tp], topics[tp.Topic] = true, true
	}
	for topic := range topics {
		if v.topics[topic] == nil || v.holdsEpoch(group, topic) {
			continue
		}
		for _, tp := range v.partitionsOf(topic) {
			all[tp] = true
		}
	}
	return sortedPartitions(all)
}

// commits holds a group's committed offsets.
type commits map[client.TopicPartition]commit

type commit struct {
	client.Committed
	err        error
	unfinished *int64 // a share group's lag, if the broker reports it
}

func (c commit) lag(b Bounds) int64 {
	left := b.End - b.clamp(c.Offset)
	if c.unfinished != nil {
		return min(*c.unfinished, left)
	}
	return left
}

func (c commits) lag(bounds map[client.TopicPartition]Bounds) (topics []string, lag *int64) {
	topics = []string{}
	sum, known := int64(0), len(c) > 0
	for _, tp := range sortedPartitions(c) {
		topics = append(topics, tp.Topic)
		sum += c[tp].lag(bounds[tp])
		known = known && c[tp].err == nil && bounds[tp].Err == nil
	}
	if known {
		lag = &sum
	}
	return slices.Compact(topics), lag
}

// commitsOfAll fetches the offsets of many groups, with one request for each coordinator.
func (v *View) commitsOfAll(ctx context.Context, groups []ListedGroup) map[string]commits {
	requests := map[int32]*kmsg.OffsetFetchRequest{}
	for _, g := range groups {
		if g.Type == Share {
			continue
		}
		req := cmp.Or(requests[g.Coordinator], kmsg.NewPtrOffsetFetchRequest())
		req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: g.Group, MemberEpoch: -1})
		requests[g.Coordinator] = req
	}
	all := v.shareCommitsOfAll(ctx, groups)
	for _, resp := range askNodes[*kmsg.OffsetFetchResponse](ctx, v, requests) {
		for _, g := range resp.Groups {
			var err error
			if all[g.Group], err = v.readCommits(g); err != nil {
				v.note("the lag of a group is missing: %v", err)
			}
		}
	}
	return all
}

func (v *View) commitsOf(ctx context.Context, g Group) (commits, error) {
	if g.Type == Share {
		return v.shareCommitsOf(ctx, g.Group)
	}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Groups = []kmsg.OffsetFetchRequestGroup{{Group: g.Group, MemberEpoch: -1}}
	resp, err := req.RequestWith(ctx, v.anyNode())
	if err != nil || len(resp.Groups) != 1 {
		return nil, coordinatorError(err)
	}
	return v.readCommits(resp.Groups[0])
}

func (v *View) readCommits(g kmsg.OffsetFetchResponseGroup) (commits, error) {
	found := commits{}
	if g.ErrorCode == kerr.GroupIDNotFound.Code { // some brokers' response for a group without commits
		return found, nil
	}
	for _, t := range g.Topics {
		topic := cmp.Or(t.Topic, v.names[t.TopicID])
		if topic == "" || v.hidden(g.Group, topic) {
			continue
		}
		for _, p := range t.Partitions {
			c := commit{Committed: client.Committed{Offset: p.Offset, LeaderEpoch: p.LeaderEpoch}, err: kerr.ErrorForCode(p.ErrorCode)}
			if p.Metadata != nil {
				c.Metadata = *p.Metadata
			}
			if c.Offset >= 0 || c.err != nil {
				found[client.TopicPartition{Topic: topic, Partition: p.Partition}] = c
			}
		}
	}
	return found, codeError(g.ErrorCode, describeGroup)
}
