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
// ConsumerGroupHeartbeat and ConsumerGroupDescribe. JoinGroup and SyncGroup block during a
// rebalance. An error means that ctx is done; other failures are error codes.
func (c *Coordinator) Handle(ctx context.Context, meta coord.Meta, req kmsg.Request) (kmsg.Response, error) {
	switch req := req.(type) {
	case *kmsg.JoinGroupRequest:
		return c.route(ctx, meta, req, req.Group)
	case *kmsg.SyncGroupRequest:
		return c.route(ctx, meta, req, req.Group)
	case *kmsg.HeartbeatRequest:
		return c.route(ctx, meta, req, req.Group)
	case *kmsg.LeaveGroupRequest:
		return c.route(ctx, meta, req, req.Group)
	case *kmsg.OffsetCommitRequest:
		return c.route(ctx, meta, req, req.Group)
	case *kmsg.TxnOffsetCommitRequest:
		return c.route(ctx, meta, req, req.Group)
	case *kmsg.OffsetDeleteRequest:
		return c.route(ctx, meta, req, req.Group)
	case *kmsg.OffsetFetchRequest:
		if req.Version < 8 {
			return c.route(ctx, meta, req, req.Group)
		}
		return c.fetchGroups(ctx, meta, req)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return c.route(ctx, meta, req, req.Group)
	case *kmsg.DescribeGroupsRequest:
		return c.describeGroups(ctx, meta, req)
	case *kmsg.ConsumerGroupDescribeRequest:
		return c.describeConsumers(ctx, meta, req)
	case *kmsg.DeleteGroupsRequest:
		return c.deleteGroups(ctx, meta, req)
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

// eachGroup routes a batched request group by group, in request order. one builds the
// request for a single group.
func eachGroup[E, G any](ctx context.Context, c *Coordinator, meta coord.Meta, groups []E,
	one func(E) (kmsg.Request, string), results func(kmsg.Response) []G) ([]G, error) {
	all := []G{}
	for _, g := range groups {
		req, id := one(g)
		resp, err := c.route(ctx, meta, req, id)
		if err != nil {
			return nil, err
		}
		all = append(all, results(resp)...)
	}
	return all, nil
}

func (c *Coordinator) fetchGroups(ctx context.Context, meta coord.Meta, req *kmsg.OffsetFetchRequest) (_ kmsg.Response, err error) {
	resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
	resp.Groups, err = eachGroup(ctx, c, meta, req.Groups, func(g kmsg.OffsetFetchRequestGroup) (kmsg.Request, string) {
		one := *req
		one.Groups = []kmsg.OffsetFetchRequestGroup{g}
		return &one, g.Group
	}, func(r kmsg.Response) []kmsg.OffsetFetchResponseGroup { return r.(*kmsg.OffsetFetchResponse).Groups })
	return resp, err
}

func (c *Coordinator) describeGroups(ctx context.Context, meta coord.Meta, req *kmsg.DescribeGroupsRequest) (_ kmsg.Response, err error) {
	resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
	resp.Groups, err = eachGroup(ctx, c, meta, req.Groups, func(id string) (kmsg.Request, string) {
		one := *req
		one.Groups = []string{id}
		return &one, id
	}, func(r kmsg.Response) []kmsg.DescribeGroupsResponseGroup {
		return r.(*kmsg.DescribeGroupsResponse).Groups
	})
	return resp, err
}

func (c *Coordinator) describeConsumers(ctx context.Context, meta coord.Meta, req *kmsg.ConsumerGroupDescribeRequest) (_ kmsg.Response, err error) {
	resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	resp.Groups, err = eachGroup(ctx, c, meta, req.Groups, func(id string) (kmsg.Request, string) {
		one := *req
		one.Groups = []string{id}
		return &one, id
	}, func(r kmsg.Response) []kmsg.ConsumerGroupDescribeResponseGroup {
		return r.(*kmsg.ConsumerGroupDescribeResponse).Groups
	})
	return resp, err
}

func (c *Coordinator) deleteGroups(ctx context.Context, meta coord.Meta, req *kmsg.DeleteGroupsRequest) (_ kmsg.Response, err error) {
	resp := req.ResponseKind().(*kmsg.DeleteGroupsResponse)
	resp.Groups, err = eachGroup(ctx, c, meta, req.Groups, func(id string) (kmsg.Request, string) {
		one := *req
		one.Groups = []string{id}
		return &one, id
	}, func(r kmsg.Response) []kmsg.DeleteGroupsResponseGroup { return r.(*kmsg.DeleteGroupsResponse).Groups })
	return resp, err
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
