package logview

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/wait"
)

const (
	describeGroup = "DESCRIBE on the group"
	// coordinatorTimeout covers a fail-over, for a View without a Timeout.
	coordinatorTimeout = 15 * time.Second
	coordinatorPause   = 100 * time.Millisecond
)

// ErrNoGroup means that a group has neither members nor offsets.
var ErrNoGroup = errors.New("no such group")

// Group describes a classic group (client-side assignment), a KIP-848 consumer group
// (assignment by the coordinator) or a share group.
type Group struct {
	Group       string           `json:"group"`
	Type        string           `json:"type"`
	State       string           `json:"state"`
	Assignor    string           `json:"assignor,omitempty"`
	Epoch       *int32           `json:"epoch,omitempty"` // nil in a classic group
	Coordinator int32            `json:"coordinator"`
	Members     []Member         `json:"members"`
	Partitions  []GroupPartition `json:"partitions"`
	// Lag is the sum over the partitions whose lag is known; nil if none is.
	Lag *int64 `json:"lag"`

	operations int32 // that the user may perform (KIP-430)
}

// Member is a consumer in a group.
type Member struct {
	ID         string             `json:"id"`
	InstanceID *string            `json:"instance_id,omitempty"`
	ClientID   string             `json:"client_id"`
	Host       string             `json:"host"`
	Epoch      *int32             `json:"epoch,omitempty"` // nil in a classic group
	Assigned   map[string][]int32 `json:"assigned"`
	// Hidden counts its partitions of topics that the user may not describe. They are not in Assigned.
	Hidden int `json:"hidden_partitions,omitempty"`
}

// GroupPartition is a partition of a topic in which a group has a committed offset or a member.
type GroupPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed *int64 `json:"committed"` // nil if none
	Start     *int64 `json:"start"`
	End       *int64 `json:"end"`
	// Lag counts the offsets that are left to read; without a commit, all of them.
	Lag *int64 `json:"lag"`
	// DeletedUncommitted counts the offsets between the committed one and the start. They are no lag.
	// A member may have fetched them before they were deleted, which the log cannot tell.
	DeletedUncommitted int64  `json:"deleted_uncommitted,omitempty"`
	Metadata           string `json:"metadata,omitempty"`
	Member             string `json:"member,omitempty"` // "" in a share group, where a partition has many
	ClientID           string `json:"client_id,omitempty"`
	Host               string `json:"host,omitempty"`
	Error              string `json:"error,omitempty"`
}

// Group fetches a group's members, offsets and lag.
func (v *View) Group(ctx context.Context, name string) (Group, error) {
	g, err := v.members(ctx, name)
	if err != nil {
		return g, err
	}
	if g.Coordinator, err = v.coordinator(ctx, name); err != nil {
		return g, err
	}
	committed, err := v.commitsOf(ctx, g)
	if err != nil {
		return g, err
	}
	parts := v.assigned(&g)
	for tp, c := range committed {
		p := parts[tp]
		if c.err != nil {
			p.Error = c.err.Error()
		} else {
			p.Committed, p.Metadata = &c.Offset, c.Metadata
		}
		parts[tp] = p
	}
	order := wholeTopics(v, name, parts)
	bounds := v.Bounds(ctx, order, Target{}, client.ReadUncommitted)
	g.Partitions = []GroupPartition{}
	for _, tp := range order {
		g.add(tp, parts[tp], committed[tp], bounds[tp], v.holdsEpoch(name, tp.Topic))
	}
	slices.SortFunc(g.Members, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	return g, nil
}

// assigned returns the partitions that have a member.
func (v *View) assigned(g *Group) map[client.TopicPartition]GroupPartition {
	parts := map[client.TopicPartition]GroupPartition{}
	for _, m := range g.Members {
		var owned GroupPartition
		if g.Type != Share {
			owned = GroupPartition{Member: m.ID, ClientID: m.ClientID, Host: m.Host}
		}
		for topic, numbers := range m.Assigned {
			if v.hidden(g.Group, topic) {
				continue
			}
			for _, n := range numbers {
				parts[client.TopicPartition{Topic: topic, Partition: n}] = owned
			}
		}
	}
	return parts
}

func (g *Group) add(tp client.TopicPartition, p GroupPartition, c commit, b Bounds, holdsEpoch bool) {
	p.Topic, p.Partition = tp.Topic, tp.Partition
	if b.Err != nil {
		p.Error = b.Err.Error()
	} else {
		p.Start, p.End = &b.Start, &b.End
	}
	if p.Error == "" && !holdsEpoch {
		if p.Committed != nil {
			p.DeletedUncommitted = max(b.Start-c.Offset, 0)
		}
		p.Lag, g.Lag = new(c.lag(b)), cmp.Or(g.Lag, new(int64))
		*g.Lag += *p.Lag
	}
	g.Partitions = append(g.Partitions, p)
}

func (v *View) coordinator(ctx context.Context, group string) (int32, error) {
	req := &kmsg.FindCoordinatorRequest{CoordinatorKey: group, CoordinatorKeys: []string{group}}
	resp, err := req.RequestWith(ctx, v.anyNode())
	if err != nil {
		return -1, coordinatorError(err)
	}
	if len(resp.Coordinators) == 1 {
		return resp.Coordinators[0].NodeID, codeError(resp.Coordinators[0].ErrorCode, describeGroup)
	}
	return resp.NodeID, codeError(resp.ErrorCode, describeGroup)
}

// coordinatorError explains a request that failed or, if err is nil, a response that lacks the group.
func coordinatorError(err error) error {
	if errors.Is(err, kerr.GroupAuthorizationFailed) { // from the client's own FindCoordinator
		return codeError(kerr.GroupAuthorizationFailed.Code, describeGroup)
	}
	return fmt.Errorf("the group's coordinator does not answer: %w", cmp.Or(err, error(kerr.CoordinatorNotAvailable)))
}

// members describes a group without its offsets. It waits for a coordinator: Kafka creates them
// only when the first group is used.
func (v *View) members(ctx context.Context, name string) (Group, error) {
	for deadline := time.Now().Add(cmp.Or(v.opts.Timeout, coordinatorTimeout)); ; {
		g, err := v.membersOnce(ctx, name)
		v.hideAssignments(g.Members)
		if !kerr.IsRetriable(err) || time.Now().After(deadline) {
			return g, err
		}
		if wait.For(ctx, coordinatorPause) != nil {
			return g, err
		}
	}
}

// hideAssignments removes the topics that the metadata lacks. A classic group's assignment is opaque to the brokers,
// so they apply no ACLs to it.
func (v *View) hideAssignments(members []Member) {
	for i, m := range members {
		for topic, partitions := range m.Assigned {
			if v.topics[topic] == nil {
				members[i].Hidden += len(partitions)
				delete(m.Assigned, topic)
			}
		}
	}
}

func (v *View) membersOnce(ctx context.Context, name string) (Group, error) {
	req := &kmsg.DescribeGroupsRequest{Groups: []string{name}, IncludeAuthorizedOperations: true}
	resp, err := req.RequestWith(ctx, v.anyNode())
	if err != nil || len(resp.Groups) != 1 {
		return Group{}, coordinatorError(err)
	}
	d := resp.Groups[0]
	if d.ErrorCode == kerr.GroupIDNotFound.Code || d.ErrorCode == 0 && d.State == "Dead" {
		return v.consumerMembers(ctx, name)
	}
	g := Group{Group: name, Type: "classic", State: d.State, Assignor: d.Protocol, Members: []Member{}, operations: d.AuthorizedOperations}
	for _, m := range d.Members {
		member := Member{ID: m.MemberID, InstanceID: m.InstanceID, ClientID: m.ClientID, Host: m.ClientHost, Assigned: map[string][]int32{}}
		var assignment kmsg.ConsumerMemberAssignment
		if d.ProtocolType == "consumer" && assignment.ReadFrom(m.MemberAssignment) == nil {
			for _, t := range assignment.Topics {
				member.Assigned[t.Topic] = sortedCopy(t.Partitions)
			}
		}
		g.Members = append(g.Members, member)
	}
	return g, codeError(d.ErrorCode, describeGroup)
}

func (v *View) consumerMembers(ctx context.Context, name string) (Group, error) {
	req := &kmsg.ConsumerGroupDescribeRequest{Groups: []string{name}, IncludeAuthorizedOperations: true}
	resp, err := req.RequestWith(ctx, v.anyNode())
	if errors.Is(err, context.DeadlineExceeded) {
		return Group{}, coordinatorError(err)
	}
	if err != nil || len(resp.Groups) != 1 { // the broker predates KIP-848
		return Group{}, ErrNoGroup
	}
	d := resp.Groups[0]
	if d.ErrorCode == kerr.GroupIDNotFound.Code || d.ErrorCode == kerr.UnsupportedVersion.Code {
		return v.shareMembers(ctx, name)
	}
	g := Group{Group: name, Type: "consumer", State: d.State, Assignor: d.AssignorName, Epoch: &d.Epoch, Members: []Member{}, operations: d.AuthorizedOperations}
	for _, m := range d.Members {
		member := Member{ID: m.MemberID, InstanceID: m.InstanceID, ClientID: m.ClientID, Host: m.ClientHost, Epoch: &m.MemberEpoch, Assigned: map[string][]int32{}}
		for _, t := range m.Assignment.TopicPartitions {
			member.Assigned[t.Topic] = sortedCopy(t.Partitions)
		}
		g.Members = append(g.Members, member)
	}
	return g, codeError(d.ErrorCode, describeGroup+" or its topics")
}

// sortedCopy never returns nil, which would be null in JSON.
func sortedCopy(numbers []int32) []int32 {
	sorted := append([]int32{}, numbers...)
	slices.Sort(sorted)
	return sorted
}
