package logview

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
)

// Share is the type of a share group (KIP-932). Its committed offset is that of its first
// unfinished record, and its lag leaves out the finished records after that one.
const Share = "share"

// IsShareGroup reports whether a share group of this name exists.
func (v *View) IsShareGroup(ctx context.Context, name string) (bool, error) {
	g, err := v.members(ctx, name)
	if errors.Is(err, ErrNoGroup) {
		return false, nil
	}
	return g.Type == Share, err
}

// DeleteShareOffsets makes an empty share group forget whole topics.
func (v *View) DeleteShareOffsets(ctx context.Context, group string, topics []string) error {
	if _, err := v.emptyGroup(ctx, group); err != nil {
		return err
	}
	req := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: group}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: topic})
	}
	resp, err := req.RequestWith(ctx, v.cluster)
	if err != nil {
		return coordinatorError(err)
	}
	errs := []error{codeError(resp.ErrorCode, "DELETE on group "+group)}
	for _, t := range resp.Topics {
		if t.ErrorCode == kerr.UnknownTopicOrPartition.Code {
			errs = append(errs, fmt.Errorf("group %s has no offsets in %s", group, t.Topic))
		} else if err := codeError(t.ErrorCode, "READ on the topic"); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", t.Topic, err))
		}
	}
	return errors.Join(errs...)
}

func (v *View) shareMembers(ctx context.Context, name string) (Group, error) {
	req := &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{name}, IncludeAuthorizedOperations: true}
	resp, err := req.RequestWith(ctx, v.anyNode())
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, client.ErrRetriable) {
		return Group{}, coordinatorError(err)
	}
	if err != nil || len(resp.Groups) != 1 { // the broker predates share groups
		return Group{}, ErrNoGroup
	}
	d := resp.Groups[0]
	if d.ErrorCode == kerr.GroupIDNotFound.Code || d.ErrorCode == kerr.UnsupportedVersion.Code {
		return Group{}, ErrNoGroup
	}
	g := Group{Group: name, Type: Share, State: d.GroupState, Assignor: d.Assignor, Epoch: &d.GroupEpoch, Members: []Member{}, operations: d.AuthorizedOperations}
	for _, m := range d.Members {
		member := Member{ID: m.MemberID, ClientID: m.ClientID, Host: m.ClientHost, Epoch: &m.MemberEpoch, Assigned: map[string][]int32{}}
		for _, t := range m.Assignment.TopicPartitions {
			member.Assigned[t.Topic] = sortedCopy(t.Partitions)
		}
		g.Members = append(g.Members, member)
	}
	return g, codeError(d.ErrorCode, describeGroup+" or its topics")
}

// shareCommitsOfAll fetches the offsets of the share groups among groups, with one request for each coordinator.
func (v *View) shareCommitsOfAll(ctx context.Context, groups []ListedGroup) map[string]commits {
	requests := map[int32]*kmsg.DescribeShareGroupOffsetsRequest{}
	for _, g := range groups {
		if g.Type == Share {
			req := cmp.Or(requests[g.Coordinator], kmsg.NewPtrDescribeShareGroupOffsetsRequest())
			req.Groups = append(req.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: g.Group})
			requests[g.Coordinator] = req
		}
	}
	all := map[string]commits{}
	for _, resp := range askNodes[*kmsg.DescribeShareGroupOffsetsResponse](ctx, v, requests) {
		for _, g := range resp.Groups {
			var err error
			if all[g.GroupID], err = readShareCommits(g); err != nil {
				v.note("the lag of a group is missing: %v", err)
			}
		}
	}
	return all
}

func (v *View) shareCommitsOf(ctx context.Context, group string) (commits, error) {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	resp, err := req.RequestWith(ctx, v.anyNode())
	if err != nil || len(resp.Groups) != 1 {
		return nil, coordinatorError(err)
	}
	return readShareCommits(resp.Groups[0])
}

func readShareCommits(g kmsg.DescribeShareGroupOffsetsResponseGroup) (commits, error) {
	found := commits{}
	for _, t := range g.Topics {
		for _, p := range t.Partitions {
			c := commit{Committed: client.Committed{Offset: p.StartOffset, LeaderEpoch: -1}, err: kerr.ErrorForCode(p.ErrorCode)}
			if p.Lag >= 0 {
				c.unfinished = &p.Lag
			}
			if c.Offset >= 0 || c.err != nil {
				found[client.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = c
			}
		}
	}
	return found, codeError(g.ErrorCode, describeGroup)
}

// CommitShare is Commit for a share group, which it creates if necessary. Every record from a new offset on becomes unfinished.
func (v *View) CommitShare(ctx context.Context, group string, moves []Move) (failed int, err error) {
	index := byPartition(moves)
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group}
	for _, tp := range sortedPartitions(index) {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != tp.Topic {
			req.Topics = append(req.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: tp.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: tp.Partition, StartOffset: index[tp].New})
	}
	resp, err := req.RequestWith(ctx, v.cluster)
	if err != nil {
		return 0, unconfirmed(group, err)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			m := index[client.TopicPartition{Topic: t.Topic, Partition: p.Partition}]
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil && m != nil {
				m.Error = err.Error()
				failed++
			}
		}
	}
	return failed, codeError(resp.ErrorCode, "READ on group "+group)
}
