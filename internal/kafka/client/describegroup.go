package client

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribedMember is a member of a group as its coordinator knows it. While the group rebalances,
// it has only its ID and Instance.
type DescribedMember struct {
	GroupMember
	Assignment Assignment
}

// DescribeGroup returns the members of a classic consumer group, and none if the group does not exist.
// It needs DescribeOperation on the group.
func (c *Client) DescribeGroup(ctx context.Context, group string) (members []DescribedMember, err error) {
	err = retry(ctx, nil, func() error {
		req := kmsg.NewPtrDescribeGroupsRequest()
		req.Groups = []string{group}
		resp, err := req.RequestWith(ctx, c.cluster)
		if err != nil || len(resp.Groups) == 0 || resp.Groups[0].ErrorCode == kerr.GroupIDNotFound.Code {
			return err
		}
		if err := brokerError(resp.Groups[0].ErrorCode, nil, "ask its coordinator"); err != nil {
			return err
		}
		for _, m := range resp.Groups[0].Members {
			// What is absent or not a consumer's stays empty.
			member, _ := readMember(kmsg.JoinGroupResponseMember{MemberID: m.MemberID, InstanceID: m.InstanceID, ProtocolMetadata: m.ProtocolMetadata})
			assignment, _ := readAssignment(m.MemberAssignment)
			members = append(members, DescribedMember{member, assignment})
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("describe group %s: %w", group, err)
	}
	return members, nil
}

// DeleteGroup deletes a group and its offsets, if it exists. It fails with kerr.NonEmptyGroup while the group has
// members, and needs DeleteOperation on it.
func (c *Client) DeleteGroup(ctx context.Context, group string) error {
	return retry(ctx, nil, func() error {
		req := kmsg.DeleteGroupsRequest{Groups: []string{group}}
		resp, err := req.RequestWith(ctx, c.cluster)
		if err != nil || len(resp.Groups) == 0 || resp.Groups[0].ErrorCode == kerr.GroupIDNotFound.Code {
			return err
		}
		return brokerError(resp.Groups[0].ErrorCode, nil, "delete group %s", group)
	})
}
