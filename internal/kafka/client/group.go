package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// GroupOptions configures a Group. Group and Topics are required.
type GroupOptions struct {
	Group            string
	Instance         string        // group.instance.id; "" for a dynamic member
	Topics           []string      // subscribed
	SessionTimeout   time.Duration // the member is removed after this long without a heartbeat; default 45 s
	RebalanceTimeout time.Duration // how long a rebalance waits for members to rejoin; default 60 s
	Heartbeat        time.Duration // default 3 s
	Assignors        []Assignor    // in order of preference; default RoundRobin
	Logger           *slog.Logger  // default the client's
}

// Group is a membership in a classic consumer group. Join, Leave and Close must not be
// called concurrently. Heartbeats run in the background.
//
// A generation ends in one of two ways. In a rebalance, the member has the rebalance
// timeout to finish its work and Join again; heartbeats continue, so a long final epoch
// does not expire the session. If the member is removed (unknown, fenced or expired),
// heartbeats stop and the coordinator rejects its commits.
type Group struct {
	c       *Client
	o       GroupOptions
	member  string           // "" before the first join and after removal
	owned   []TopicPartition // of the last generation
	fences  fenceDoubt
	current *Generation
	stop    context.CancelFunc // stops the current generation's heartbeats
	done    chan struct{}      // closed when they have ended
	closed  bool
}

// NewGroup returns a membership; call Join to enter the group.
func (c *Client) NewGroup(o GroupOptions) *Group {
	o.SessionTimeout = cmp.Or(o.SessionTimeout, 45*time.Second)
	o.RebalanceTimeout = cmp.Or(o.RebalanceTimeout, 60*time.Second)
	o.Heartbeat = cmp.Or(o.Heartbeat, 3*time.Second)
	if len(o.Assignors) == 0 {
		o.Assignors = []Assignor{RoundRobin()}
	}
	o.Logger = cmp.Or(o.Logger, c.logger)
	return &Group{c: c, o: o}
}

// Offer replaces GroupOptions.Assignors for later joins. It must not be called concurrently with Join.
func (g *Group) Offer(assignors ...Assignor) { g.o.Assignors = assignors }

// errRejoin means that the member must rejoin immediately.
var errRejoin = errors.New("the group rebalanced again")

// Join enters the group, or its next generation, and returns with an assignment
// (which may be empty). It ends the earlier generation's heartbeats. ErrFenced:
// another process has taken the instance id; do not join again.
func (g *Group) Join(ctx context.Context) (*Generation, error) {
	if g.closed {
		return nil, ErrClosed
	}
	g.endHeartbeats()
	var gen *Generation
	began := time.Now()
	err := retry(ctx, nil, func() (err error) {
		for {
			if gen, err = g.round(ctx); err != errRejoin {
				return err
			}
		}
	})
	if err != nil {
		return nil, fmt.Errorf("join group %s: %w", g.o.Group, err)
	}
	g.fences.joined(g.member, began, g.o.RebalanceTimeout)
	g.begin(gen)
	return gen, nil
}

// round sends one JoinGroup and one SyncGroup.
func (g *Group) round(ctx context.Context) (*Generation, error) {
	join, err := g.joinRequest().RequestWith(ctx, g.c.cluster)
	if err != nil {
		return nil, err
	}
	if join.ErrorCode == kerr.MemberIDRequired.Code {
		g.member = join.MemberID
		return nil, errRejoin
	}
	if err := g.joinError(join.ErrorCode, "join"); err != nil {
		return nil, err
	}
	g.member = join.MemberID
	gen := &Generation{
		GroupMeta: GroupMeta{Group: g.o.Group, Generation: join.Generation, Member: join.MemberID, Instance: g.o.Instance},
		Leader:    join.LeaderID == join.MemberID,
	}
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group = g.o.Group
	sync.Generation = join.Generation
	sync.MemberID = g.member
	sync.InstanceID = optional(g.o.Instance)
	sync.ProtocolType, sync.Protocol = kmsg.StringPtr("consumer"), join.Protocol
	if gen.Leader {
		members := make([]GroupMember, len(join.Members))
		for i, m := range join.Members {
			if members[i], err = readMember(m); err != nil {
				return nil, err
			}
		}
		gen.counts, err = g.partitionCounts(ctx, members)
		if err != nil {
			return nil, err
		}
		if !join.SkipAssignment {
			sync.GroupAssignment, err = g.assign(join.Protocol, members, gen.counts)
			if err != nil {
				return nil, err
			}
		}
	}
	resp, err := sync.RequestWith(ctx, g.c.cluster)
	if err != nil {
		return nil, err
	}
	if err := g.joinError(resp.ErrorCode, "sync"); err != nil {
		return nil, err
	}
	gen.Assignment, err = readAssignment(resp.MemberAssignment)
	return gen, err
}

// joinError maps a JoinGroup or SyncGroup error code to nil, errRejoin or a BrokerError.
func (g *Group) joinError(code int16, what string) error {
	switch kerr.TypedErrorForCode(g.fences.ofJoin(code, g.member)) {
	case nil:
		return nil
	case kerr.UnknownMemberID:
		g.member, g.owned = "", nil
		return errRejoin
	case kerr.RebalanceInProgress, kerr.IllegalGeneration:
		return errRejoin
	}
	return brokerError(code, nil, "%s", what)
}

func (g *Group) joinRequest() *kmsg.JoinGroupRequest {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group = g.o.Group
	req.MemberID = g.member
	req.InstanceID = optional(g.o.Instance)
	req.SessionTimeoutMillis = int32(g.o.SessionTimeout.Milliseconds())
	req.RebalanceTimeoutMillis = int32(g.o.RebalanceTimeout.Milliseconds())
	req.ProtocolType = "consumer"
	for _, a := range g.o.Assignors {
		p := kmsg.NewJoinGroupRequestProtocol()
		p.Name, p.Metadata = a.Name(), subscription(g.o.Topics, g.owned, a.UserData())
		req.Protocols = append(req.Protocols, p)
	}
	return req
}

// partitionCounts returns the partition count of each subscribed topic that exists.
func (g *Group) partitionCounts(ctx context.Context, members []GroupMember) (map[string]int32, error) {
	names := map[string]bool{}
	for _, t := range g.o.Topics {
		names[t] = true
	}
	for _, member := range members {
		for _, t := range member.Topics {
			names[t] = true
		}
	}
	return g.c.countPartitions(ctx, names)
}

func (c *Client) countPartitions(ctx context.Context, names map[string]bool) (map[string]int32, error) {
	counts := map[string]int32{}
	for name := range names {
		t, err := c.DescribeTopic(ctx, name)
		if errors.Is(err, ErrUnknownTopic) {
			continue
		}
		if err != nil {
			return nil, err
		}
		counts[name] = int32(len(t.Partitions))
	}
	return counts, nil
}

// assign runs the assignor that the group has agreed on.
func (g *Group) assign(protocol *string, members []GroupMember, counts map[string]int32) ([]kmsg.SyncGroupRequestGroupAssignment, error) {
	var chosen Assignor
	for _, a := range g.o.Assignors {
		if protocol != nil && a.Name() == *protocol {
			chosen = a
		}
	}
	if chosen == nil {
		return nil, fmt.Errorf("the group chose a protocol that this member did not offer")
	}
	plan, err := chosen.Assign(members, counts)
	if err != nil {
		return nil, fmt.Errorf("assignor %s: %w", chosen.Name(), err)
	}
	var wire []kmsg.SyncGroupRequestGroupAssignment
	for _, m := range members {
		a := kmsg.NewSyncGroupRequestGroupAssignment()
		a.MemberID, a.MemberAssignment = m.ID, plan[m.ID].wire()
		wire = append(wire, a)
	}
	return wire, nil
}

// Leave leaves the group, even as a static member, so the others take over immediately.
func (g *Group) Leave(ctx context.Context) error {
	g.endHeartbeats()
	g.closed = true
	if g.member == "" {
		return nil
	}
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.MemberID = g.o.Group, g.member
	m := kmsg.NewLeaveGroupRequestMember()
	m.MemberID, m.InstanceID = g.member, optional(g.o.Instance)
	req.Members = append(req.Members, m)
	g.member = ""
	resp, err := req.RequestWith(ctx, g.c.cluster)
	if err != nil {
		return fmt.Errorf("leave group %s: %w", g.o.Group, err)
	}
	for _, m := range resp.Members {
		if err := brokerError(m.ErrorCode, nil, "leave group %s", g.o.Group); err != nil && !errors.Is(err, kerr.UnknownMemberID) {
			return err
		}
	}
	if err := brokerError(resp.ErrorCode, nil, "leave group %s", g.o.Group); err != nil && !errors.Is(err, kerr.UnknownMemberID) {
		return err
	}
	return nil
}

// Close stops heartbeats. A dynamic member leaves. A static member does not, so it can
// return within the session timeout without a rebalance. Close may be called twice.
func (g *Group) Close(ctx context.Context) error {
	if g.closed {
		return nil
	}
	if g.o.Instance == "" {
		return g.Leave(ctx)
	}
	g.endHeartbeats()
	g.closed = true
	return nil
}

// changed reports whether partition counts have changed since the generation's assignment.
func (g *Group) changed(ctx context.Context, gen *Generation) bool {
	names := make(map[string]bool, len(gen.counts))
	for t := range gen.counts {
		names[t] = true
	}
	for _, t := range g.o.Topics {
		names[t] = true
	}
	now, err := g.c.countPartitions(ctx, names)
	return err == nil && !maps.Equal(now, gen.counts)
}
