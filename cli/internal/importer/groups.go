package importer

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
	"github.com/millrace/millrace/internal/kafka/logview"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// group is a group of the source that reads topics of the import.
type group struct {
	name    string
	share   bool
	active  bool            // it has members
	reads   map[string]bool // all its topics
	offsets offsets         // in the topics of the import
}

type offsets map[client.TopicPartition]offset

type offset struct {
	at       int64
	metadata string
	pending  bool // an open transaction commits another, and the rest is unknown
}

// groups returns the source's groups that have offsets or assignments in topics. It fails if one is of the other
// kind at the target.
func (im *Importer) groups(ctx context.Context, topics []*topic) (groups []*group, err error) {
	view, listed, err := im.source.listGroups(ctx)
	if err != nil {
		return nil, err
	}
	_, existing, err := im.target.listGroups(ctx)
	if err != nil {
		return nil, err
	}
	moves := map[string]bool{}
	for _, t := range topics {
		moves[t.name] = true
	}
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		g, err := im.describeGroup(ctx, view, listed[name])
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(topics, func(t *topic) bool { return g.reads[t.name] }) || im.staysBehind(g, moves) {
			continue
		}
		if other, exists := existing[name]; exists && (other.Type == logview.Share) != g.share {
			return nil, fmt.Errorf("group %s is a %s group at the source, and a %s group at the target: delete it there", name, listed[name].Type, other.Type)
		}
		maps.DeleteFunc(g.offsets, func(tp client.TopicPartition, _ offset) bool { return !moves[tp.Topic] })
		groups = append(groups, g)
	}
	return groups, nil
}

// listGroups returns all groups by name, or an error if any can be missing.
func (s *side) listGroups(ctx context.Context) (*logview.View, map[string]logview.ListedGroup, error) {
	if t := s.layout.Load().topics[topicname.ConsumerOffsets]; t != nil && slices.Contains(t.leaders, -1) {
		return nil, nil, s.failure(kerr.CoordinatorNotAvailable.Code, nil, "list groups")
	}
	view, err := logview.Open(ctx, s, logview.Options{})
	if err != nil {
		return nil, nil, err
	}
	listed, err := view.ListGroups(ctx)
	byName := map[string]logview.ListedGroup{}
	for _, g := range listed {
		byName[g.Group] = g
	}
	return view, byName, err
}

func (im *Importer) describeGroup(ctx context.Context, view *logview.View, listed logview.ListedGroup) (g *group, err error) {
	g = &group{name: listed.Group, share: listed.Type == logview.Share, reads: map[string]bool{}}
	if g.offsets, err = im.source.offsets(ctx, g); err != nil {
		return nil, err
	}
	for tp := range g.offsets {
		g.reads[tp.Topic] = true
	}
	if im.FromDrill() || strings.EqualFold(listed.State, "Empty") || strings.EqualFold(listed.State, "Dead") {
		return g, nil
	}
	described, err := view.Group(ctx, g.name)
	if errors.Is(err, logview.ErrNoGroup) { // of another kind, such as Kafka's streams groups
		g.active = true
		return g, nil
	}
	g.active = len(described.Members) > 0
	for _, p := range described.Partitions {
		g.reads[p.Topic] = true
	}
	return g, err
}

// offsets returns a consumer group's committed offsets, or a share group's first unfinished ones.
func (s *side) offsets(ctx context.Context, g *group) (offsets, error) {
	if g.share {
		return s.shareOffsets(ctx, g.name)
	}
	req := &kmsg.OffsetFetchRequest{RequireStable: true, Groups: []kmsg.OffsetFetchRequestGroup{{Group: g.name, MemberEpoch: -1}}}
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	found, code := offsets{}, resp.ErrorCode
	for _, answer := range resp.Groups {
		code = cmp.Or(code, answer.ErrorCode)
		for _, t := range answer.Topics {
			for _, p := range t.Partitions {
				tp := client.TopicPartition{Topic: cmp.Or(t.Topic, s.layout.Load().names[t.TopicID]), Partition: p.Partition}
				switch {
				case p.ErrorCode == kerr.UnstableOffsetCommit.Code:
					found[tp] = offset{pending: true}
				case p.ErrorCode != 0:
					code = p.ErrorCode
				case p.Offset >= 0:
					found[tp] = offset{at: p.Offset, metadata: *cmp.Or(p.Metadata, new(""))}
				}
			}
		}
	}
	return found, s.offsetsFailure(code, g.name)
}

func (s *side) shareOffsets(ctx context.Context, name string) (offsets, error) {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: name}}}
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	found, code := offsets{}, int16(0)
	for _, answer := range resp.Groups {
		code = cmp.Or(code, answer.ErrorCode)
		for _, t := range answer.Topics {
			for _, p := range t.Partitions {
				code = cmp.Or(code, p.ErrorCode)
				if p.StartOffset >= 0 {
					found[client.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = offset{at: p.StartOffset}
				}
			}
		}
	}
	return found, s.offsetsFailure(code, name)
}

func (s *side) offsetsFailure(code int16, group string) error {
	if code == kerr.GroupIDNotFound.Code {
		return nil
	}
	return s.failure(code, nil, "read the offsets of group %s", group)
}

// copyOffsets gives a group its offsets at the target. A higher one stays: its consumers have moved early.
func (im *Importer) copyOffsets(ctx context.Context, g *group) error {
	has, err := im.target.offsets(ctx, g)
	if err != nil {
		return err
	}
	byTopic := map[string]map[int32]offset{}
	for tp, o := range g.offsets {
		if old, ok := has[tp]; ok && (old == o || old.at > o.at) {
			continue
		}
		if byTopic[tp.Topic] == nil {
			byTopic[tp.Topic] = map[int32]offset{}
		}
		byTopic[tp.Topic][tp.Partition] = o
	}
	commit := im.commit
	if g.share {
		commit = im.commitShare
	}
	for name, wanted := range byTopic {
		switch code, err := commit(ctx, g.name, name, wanted); {
		case err != nil:
			return err
		case code == kerr.UnknownMemberID.Code || code == kerr.NonEmptyGroup.Code:
			return fmt.Errorf("group %s has members at the target, so its offsets cannot be set: stop them, and run the command again", g.name)
		case code != 0:
			return im.target.failure(code, nil, "set the offsets of group %s in %s", g.name, name)
		}
	}
	return nil
}

// commit sets a consumer group's offsets in a topic, without the source's leader epochs. It returns the first error code.
func (im *Importer) commit(ctx context.Context, group, topic string, wanted map[int32]offset) (code int16, err error) {
	t := im.target.layout.Load().topics[topic]
	if t == nil {
		return kerr.UnknownTopicOrPartition.Code, nil
	}
	rt := kmsg.OffsetCommitRequestTopic{Topic: topic, TopicID: t.id}
	for partition, o := range wanted {
		rt.Partitions = append(rt.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: partition, Offset: o.at, LeaderEpoch: -1, Metadata: &o.metadata})
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Topics = group, []kmsg.OffsetCommitRequestTopic{rt}
	resp, err := req.RequestWith(ctx, im.target)
	if err != nil {
		return 0, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			code = cmp.Or(code, p.ErrorCode)
		}
	}
	return code, nil
}

// commitShare is commit for a share group.
func (im *Importer) commitShare(ctx context.Context, group, topic string, wanted map[int32]offset) (code int16, err error) {
	rt := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: topic}
	for partition, o := range wanted {
		rt.Partitions = append(rt.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: partition, StartOffset: o.at})
	}
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{rt}}
	resp, err := req.RequestWith(ctx, im.target)
	if err != nil {
		return 0, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			code = cmp.Or(code, p.ErrorCode)
		}
	}
	return cmp.Or(resp.ErrorCode, code), nil
}
