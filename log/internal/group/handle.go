package group

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// Handle serves JoinGroup, SyncGroup, Heartbeat, LeaveGroup, DescribeGroups, ListGroups,
// DeleteGroups, OffsetCommit, OffsetFetch, OffsetDelete, TxnOffsetCommit,
// ConsumerGroupHeartbeat, ConsumerGroupDescribe, ShareGroupHeartbeat, ShareGroupDescribe,
// AlterShareGroupOffsets and DeleteShareGroupOffsets. JoinGroup and SyncGroup block during a
// rebalance. An error means that ctx is done; other failures are error codes.
func (c *Coordinator) Handle(ctx context.Context, meta coord.Meta, req kmsg.Request) (kmsg.Response, error) {
	if group, ok := coord.GroupOf(req); ok {
		return c.route(ctx, meta, req, group)
	}
	itself := func(group string) string { return group }
	switch req := req.(type) {
	case *kmsg.OffsetFetchRequest:
		if req.Version < 8 {
			return c.route(ctx, meta, req, req.Group)
		}
		one := *req
		return eachGroup(ctx, c, meta, &one, &one.Groups, func(g kmsg.OffsetFetchRequestGroup) string { return g.Group },
			func(r *kmsg.OffsetFetchResponse) *[]kmsg.OffsetFetchResponseGroup { return &r.Groups })
	case *kmsg.DescribeGroupsRequest:
		one := *req
		return eachGroup(ctx, c, meta, &one, &one.Groups, itself,
			func(r *kmsg.DescribeGroupsResponse) *[]kmsg.DescribeGroupsResponseGroup { return &r.Groups })
	case *kmsg.ConsumerGroupDescribeRequest:
		one := *req
		return eachGroup(ctx, c, meta, &one, &one.Groups, itself,
			func(r *kmsg.ConsumerGroupDescribeResponse) *[]kmsg.ConsumerGroupDescribeResponseGroup {
				return &r.Groups
			})
	case *kmsg.ShareGroupDescribeRequest:
		one := *req
		return eachGroup(ctx, c, meta, &one, &one.GroupIDs, itself,
			func(r *kmsg.ShareGroupDescribeResponse) *[]kmsg.ShareGroupDescribeResponseGroup { return &r.Groups })
	case *kmsg.DeleteGroupsRequest:
		one := *req
		return eachGroup(ctx, c, meta, &one, &one.Groups, itself,
			func(r *kmsg.DeleteGroupsResponse) *[]kmsg.DeleteGroupsResponseGroup { return &r.Groups })
	case *kmsg.ListGroupsRequest:
		return c.listGroups(ctx, meta, req)
	}
	return nil, fmt.Errorf("group coordinator does not serve %T", req)
}

// route sends a single-group request to the group's core.
func (c *Coordinator) route(ctx context.Context, meta coord.Meta, req kmsg.Request, group string) (kmsg.Response, error) {
	term, err := c.host.Term(ctx, c.Partition(group))
	if _, reads := req.(*kmsg.OffsetFetchRequest); reads && err == nil {
		// A committed offset must never go back. A deposed coordinator has old offsets, and
		// with old metadata those of a recreated topic look like its predecessor's.
		err = term.Refresh(ctx)
	}
	if err != nil {
		return failed(req, err)
	}
	return c.serve(ctx, term, meta, req)
}

func (c *Coordinator) serve(ctx context.Context, term coord.Term, meta coord.Meta, req kmsg.Request) (kmsg.Response, error) {
	resp, err := term.Request(ctx, meta, req, c.opts.Topics)
	if err != nil {
		return failed(req, err)
	}
	return resp, nil
}

// failed turns an error of the host into a response. It returns context errors.
func failed(req kmsg.Request, err error) (kmsg.Response, error) {
	k := coord.KafkaError(err)
	if k == nil {
		return nil, err
	}
	return errorResponse(req, k.Code), nil
}

// eachGroup routes a batched request group by group, in request order. groups points into
// req, which must be a copy; results finds the groups in a response.
func eachGroup[E, G any, R kmsg.Response](ctx context.Context, c *Coordinator, meta coord.Meta, req kmsg.Request,
	groups *[]E, id func(E) string, results func(R) *[]G) (kmsg.Response, error) {
	resp, all := req.ResponseKind().(R), []G{}
	for _, g := range *groups {
		*groups = []E{g}
		one, err := c.route(ctx, meta, req, id(g))
		if err != nil {
			return nil, err
		}
		all = append(all, *results(one.(R))...)
	}
	*results(resp) = all
	return resp, nil
}

// listGroups queries every core. It fails if any is loading, because a partial list would
// look complete.
func (c *Coordinator) listGroups(ctx context.Context, meta coord.Meta, req *kmsg.ListGroupsRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
	resp.Groups = []kmsg.ListGroupsResponseGroup{}
	for _, p := range c.host.Partitions() {
		r, err := c.host.Request(ctx, p, meta, req, c.opts.Topics)
		if err != nil {
			return failed(req, err)
		}
		resp.Groups = append(resp.Groups, r.(*kmsg.ListGroupsResponse).Groups...)
	}
	slices.SortFunc(resp.Groups, func(a, b kmsg.ListGroupsResponseGroup) int { return cmp.Compare(a.Group, b.Group) })
	return resp, nil
}
