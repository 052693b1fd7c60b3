package logview

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
)

// The reasons to refuse a reset.
var (
	ErrActive    = errors.New("the group has members")
	ErrNoOffsets = errors.New("the group has no committed offsets")
	ErrStale     = errors.New("the plan is out of date")
	ErrSplits    = errors.New("the offset stores a pipeline's epoch")
)

// Reset asks for new committed offsets. Plan turns it into Moves, and Commit stores exactly
// those. If a person looked at them in between, call Verify first.
type Reset struct {
	Group string
	// Partitions are those to move; by default all of each topic in which the group has a committed offset.
	Partitions []client.TopicPartition
	To         Target
	// CopyOf, if set, names a group whose offsets apply in place of To.
	CopyOf string
	// Share refuses an existing group that is no share group.
	Share bool
}

// Move is the change of one partition's committed offset.
type Move struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Prior     *int64  `json:"prior"` // nil if none
	New       int64   `json:"new"`
	Error     string  `json:"error,omitempty"`  // set by Commit
	Effect    *Effect `json:"effect,omitempty"` // set by Measure

	copied *client.Committed // has the leader epoch and metadata to keep
}

func (m *Move) partition() client.TopicPartition {
	return client.TopicPartition{Topic: m.Topic, Partition: m.Partition}
}

// Plan returns the moves that a reset needs, in order. It changes nothing.
func (v *View) Plan(ctx context.Context, r Reset) ([]Move, error) {
	g, err := v.emptyGroup(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	if r.Share && g.Type != "" && g.Type != Share {
		return nil, fmt.Errorf("group %s is a consumer group: delete it first, or give the share group another name", r.Group)
	}
	prior, err := v.completeCommits(ctx, g)
	if err != nil {
		return nil, err
	}
	var wanted map[client.TopicPartition]Move
	switch {
	case r.CopyOf != "":
		wanted, err = v.copyOffsets(ctx, r.CopyOf, r.Partitions)
	case len(r.Partitions) > 0:
		wanted, err = v.findOffsets(ctx, r.To, r.Partitions)
	case len(prior) > 0:
		wanted, err = v.findOffsets(ctx, r.To, wholeTopics(v, r.Group, prior))
	default:
		err = explain(ErrNoOffsets, "group %s has no committed offsets", r.Group)
	}
	var moves []Move
	for _, tp := range sortedPartitions(wanted) {
		m := wanted[tp]
		m.Topic, m.Partition = tp.Topic, tp.Partition
		if c, ok := prior[tp]; ok {
			m.Prior = &c.Offset
		}
		moves = append(moves, m)
	}
	return moves, err
}

// Verify checks that all moves can be committed and still mean what they did when planned.
// Kafka's protocol has no conditional commit, so another reset can still slip in after it.
func (v *View) Verify(ctx context.Context, group string, moves []Move) error {
	g, err := v.emptyGroup(ctx, group)
	if err != nil {
		return err
	}
	if err := v.checkRights(ctx, g, moves); err != nil {
		return err
	}
	current, err := v.completeCommits(ctx, g)
	if err != nil {
		return err
	}
	bounds := v.Bounds(ctx, sortedPartitions(byPartition(moves)), Target{}, client.ReadUncommitted)
	for _, m := range moves {
		tp := m.partition()
		c, committed := current[tp]
		switch b := bounds[tp]; {
		case v.hidden(group, m.Topic):
			return explain(ErrSplits, "the offset in %s stores the pipeline's epoch: choose a topic that the pipeline reads", m.Topic)
		case errors.Is(b.Err, errDeleted):
			return explain(ErrStale, "%s does not exist", tp)
		case b.Err != nil:
			return fmt.Errorf("no offsets for %s: %w", tp, b.Err)
		case committed != (m.Prior != nil) || committed && c.Offset != *m.Prior:
			return explain(ErrStale, "the committed offset of %s has moved since the preview", tp)
		case m.New < b.Start || m.New > b.End:
			return explain(ErrStale, "offset %d is outside %s, which now spans %d to %d", m.New, tp, b.Start, b.End)
		}
	}
	return nil
}

// Commit stores the new offsets. It sets Error in the moves that the coordinator refuses, and
// returns their number.
func (v *View) Commit(ctx context.Context, group string, moves []Move) (failed int, err error) {
	share, err := v.IsShareGroup(ctx, group)
	if err != nil {
		return 0, err
	}
	if share {
		return v.CommitShare(ctx, group, moves)
	}
	index := byPartition(moves)
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = group
	for _, tp := range sortedPartitions(index) {
		if v.topics[tp.Topic] == nil {
			return 0, v.whyAbsent(tp.Topic)
		}
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != tp.Topic {
			req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: tp.Topic, TopicID: v.TopicID(tp.Topic)})
		}
		t, p := &req.Topics[len(req.Topics)-1], kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset = tp.Partition, index[tp].New
		p.Metadata = new(client.SeekMetadata)
		if c := index[tp].copied; c != nil {
			p.LeaderEpoch, p.Metadata = c.LeaderEpoch, new(cmp.Or(c.Metadata, client.SeekMetadata))
		}
		t.Partitions = append(t.Partitions, p)
	}
	resp, err := req.RequestWith(ctx, v.cluster) // no Timeout: giving up leaves the outcome unknown
	if err != nil {
		return 0, unconfirmed(group, err)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == kerr.GroupAuthorizationFailed.Code {
				return 0, codeError(p.ErrorCode, "READ on group "+group)
			}
			m := index[client.TopicPartition{Topic: cmp.Or(t.Topic, v.names[t.TopicID]), Partition: p.Partition}]
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil && m != nil {
				m.Error = err.Error()
				failed++
			}
		}
	}
	return failed, nil
}

func unconfirmed(group string, err error) error {
	return fmt.Errorf("the reset of group %s was not confirmed, so check its offsets: %w", group, err)
}

// emptyGroup rejects a group with members, which would overwrite the new offsets or be evicted.
func (v *View) emptyGroup(ctx context.Context, name string) (Group, error) {
	g, err := v.members(ctx, name)
	switch {
	case errors.Is(err, ErrNoGroup): // a commit creates it
		return Group{Group: name, operations: unknownOperations}, nil
	case err != nil || len(g.Members) == 0:
		return g, err
	case v.IsPipeline(name):
		return g, explain(ErrActive, "group %s has members (it is %s): stop the pipeline %[1]s; after a kill, wait until its session has expired", name, g.State)
	}
	return g, explain(ErrActive, "group %s has members (it is %s): stop its consumers first; after a kill, wait for their session timeout (45 s by default)", name, g.State)
}

// unknownOperations is what a broker sends if it does not report a user's rights (KIP-430).
const unknownOperations = math.MinInt32

func mayRead(operations int32) bool {
	return operations == unknownOperations || operations&(1<<kmsg.ACLOperationRead) != 0
}

// checkRights predicts the coordinator's decision. It authorizes each topic by itself, and
// would otherwise apply half of a reset.
func (v *View) checkRights(ctx context.Context, g Group, moves []Move) error {
	if !mayRead(g.operations) {
		return codeError(kerr.GroupAuthorizationFailed.Code, "READ on group "+g.Group)
	}
	req, asked := &kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true}, map[string]bool{}
	for _, m := range moves {
		if !asked[m.Topic] && v.topics[m.Topic] != nil {
			req.Topics, asked[m.Topic] = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &m.Topic}), true
		}
	}
	resp, err := req.RequestWith(ctx, v.anyNode())
	if err != nil {
		return fmt.Errorf("look up the user's rights: %w", err)
	}
	for _, t := range resp.Topics {
		if t.Topic != nil && asked[*t.Topic] && !mayRead(t.AuthorizedOperations) {
			return codeError(kerr.TopicAuthorizationFailed.Code, "READ on topic "+*t.Topic)
		}
	}
	return nil
}

// completeCommits is like commitsOf, but fails if any partition's offset is unknown.
func (v *View) completeCommits(ctx context.Context, g Group) (commits, error) {
	all, err := v.commitsOf(ctx, g)
	for _, c := range all {
		err = cmp.Or(err, c.err)
	}
	if err != nil {
		return nil, fmt.Errorf("group %s: %w", g.Group, err)
	}
	return all, nil
}

func (v *View) copyOffsets(ctx context.Context, group string, only []client.TopicPartition) (map[client.TopicPartition]Move, error) {
	g, err := v.members(ctx, group)
	if err != nil && !errors.Is(err, ErrNoGroup) && !errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil, fmt.Errorf("group %s: %w", group, err)
	}
	offsets, err := v.completeCommits(ctx, Group{Group: group, Type: g.Type})
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(offsets, func(tp client.TopicPartition, _ commit) bool { return len(only) > 0 && !slices.Contains(only, tp) })
	if len(offsets) == 0 {
		return nil, fmt.Errorf("group %s has no committed offsets to copy", group)
	}
	moves := map[client.TopicPartition]Move{}
	for tp, c := range offsets {
		moves[tp] = Move{New: c.Offset, copied: &c.Committed}
	}
	return moves, nil
}

func (v *View) findOffsets(ctx context.Context, to Target, partitions []client.TopicPartition) (map[client.TopicPartition]Move, error) {
	bounds := v.Bounds(ctx, partitions, to, client.ReadUncommitted)
	moves := map[client.TopicPartition]Move{}
	for _, tp := range partitions {
		if err := bounds[tp].Err; err != nil {
			return nil, fmt.Errorf("no offsets for %s: %w", tp, err)
		}
		moves[tp] = Move{New: bounds[tp].Target}
	}
	return moves, nil
}

func byPartition(moves []Move) map[client.TopicPartition]*Move {
	index := make(map[client.TopicPartition]*Move, len(moves))
	for i := range moves {
		index[moves[i].partition()] = &moves[i]
	}
	return index
}
