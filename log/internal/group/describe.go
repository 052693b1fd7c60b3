package group

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// DescribeGroups, versions 0-6. 3: authorized operations, which the broker fills in.
// 4: instance IDs. 6: an unknown group is an error, not a dead group.

func (c *Core) describe(r coord.Request, req *kmsg.DescribeGroupsRequest) {
	resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
	resp.Groups = []kmsg.DescribeGroupsResponseGroup{}
	for _, id := range req.Groups {
		resp.Groups = append(resp.Groups, describeClassic(c.groups[id], id, req.Version))
	}
	c.env.replyAfterAll(r.ID, resp)
}

func describeClassic(found *group, id string, version int16) kmsg.DescribeGroupsResponseGroup {
	d := kmsg.NewDescribeGroupsResponseGroup()
	d.Group, d.Members = id, []kmsg.DescribeGroupsResponseGroupMember{}
	g := found.classic()
	if g == nil {
		d.State = "Dead"
		if version >= 6 {
			d.ErrorCode = kerr.GroupIDNotFound.Code
			d.ErrorMessage = new("Group " + id + " not found.")
			if found != nil {
				d.ErrorMessage = new("Group " + id + " is not a classic group.")
			}
		}
		return d
	}
	d.State, d.ProtocolType = g.state.String(), g.protocolType
	if g.state == Stable {
		d.Protocol = g.protocol
	}
	for _, m := range g.members {
		dm := kmsg.NewDescribeGroupsResponseGroupMember()
		dm.MemberID, dm.InstanceID = m.id, m.instance
		dm.ClientID, dm.ClientHost = m.clientID, m.host
		dm.ProtocolMetadata, dm.MemberAssignment = []byte{}, []byte{}
		if g.state == Stable {
			dm.ProtocolMetadata = m.metadata(g.protocol)
			dm.MemberAssignment = append(dm.MemberAssignment, m.assignment...)
		}
		d.Members = append(d.Members, dm)
	}
	return d
}

// ListGroups, versions 0-5. 4: filter by state. 5: by type.

func (c *Core) list(r coord.Request, req *kmsg.ListGroupsRequest) {
	resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
	resp.Groups = []kmsg.ListGroupsResponseGroup{}
	for _, id := range sortedKeys(c.groups) {
		s := c.groups[id].membership.summary()
		if !wanted(req.StatesFilter, s.State) || !wanted(req.TypesFilter, s.Type) {
			continue
		}
		l := kmsg.NewListGroupsResponseGroup()
		l.Group, l.ProtocolType = id, s.ProtocolType
		l.GroupState, l.GroupType = s.State, s.Type
		resp.Groups = append(resp.Groups, l)
	}
	c.env.replyAfterAll(r.ID, resp)
}

// wanted reports whether name passes the filter. An empty filter matches all.
func wanted(filter []string, name string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(f string) bool { return strings.EqualFold(strings.TrimSpace(f), name) })
}

// ConsumerGroupDescribe, versions 0-1 (KIP-848). 1: which protocol a member speaks.
// Authorized operations are filled in by the broker.

func (c *Core) consumerDescribe(r coord.Request, req *kmsg.ConsumerGroupDescribeRequest) {
	resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	resp.Groups = []kmsg.ConsumerGroupDescribeResponseGroup{}
	for _, id := range req.Groups {
		resp.Groups = append(resp.Groups, describeConsumers(c.groups[id], id, c.env.catalog(r)))
	}
	c.env.replyAfterAll(r.ID, resp)
}

func describeConsumers(g *group, id string, topics coord.Topics) kmsg.ConsumerGroupDescribeResponseGroup {
	cg := g.consumer()
	switch {
	case id == "":
		return consumerDescribeError(id, kerr.InvalidGroupID.Code, "The group id is empty.")
	case g == nil:
		return consumerDescribeError(id, kerr.GroupIDNotFound.Code, "Group "+id+" not found.")
	case cg == nil:
		return consumerDescribeError(id, kerr.GroupIDNotFound.Code, "Group "+id+" is not a consumer group.")
	}
	d := kmsg.NewConsumerGroupDescribeResponseGroup()
	d.Group = id
	d.State = cg.state()
	d.Epoch = cg.epoch
	d.AssignmentEpoch, d.AssignorName = cg.targetEpoch, cg.assignorName()
	d.Members = []kmsg.ConsumerGroupDescribeResponseGroupMember{}
	for _, mid := range cg.sortedIDs() {
		m := cg.members[mid]
		dm := kmsg.NewConsumerGroupDescribeResponseGroupMember()
		dm.MemberID = mid
		dm.InstanceID = m.instance
		dm.RackID = m.rack
		dm.MemberEpoch = m.epoch
		dm.ClientID, dm.ClientHost = m.clientID, m.host
		dm.SubscribedTopics = append([]string{}, m.topics...)
		if m.regex != "" {
			dm.SubscribedTopicRegex = &m.regex
		}
		dm.Assignment, dm.TargetAssignment = describeAssignment(m.assigned, topics), describeAssignment(cg.target[mid], topics)
		dm.MemberType = 1
		if m.classic != nil {
			dm.MemberType = 0
		}
		d.Members = append(d.Members, dm)
	}
	return d
}

// describeAssignment omits deleted topics, whose names are unknown.
func describeAssignment(p partitions, topics coord.Topics) kmsg.Assignment {
	a := kmsg.NewAssignment()
	a.TopicPartitions = []kmsg.AssignmentTopicPartition{}
	for _, t := range byTopic(p) {
		if name, ok := topics.Name(t.id); ok {
			at := kmsg.NewAssignmentTopicPartition()
			at.TopicID = t.id
			at.Topic = name
			at.Partitions = t.partitions
			a.TopicPartitions = append(a.TopicPartitions, at)
		}
	}
	return a
}

// consumerDescribeError returns a group description that holds only an error.
func consumerDescribeError(id string, code int16, reason string) kmsg.ConsumerGroupDescribeResponseGroup {
	d := kmsg.NewConsumerGroupDescribeResponseGroup()
	d.Group = id
	d.ErrorCode = code
	d.ErrorMessage = &reason
	d.Members = []kmsg.ConsumerGroupDescribeResponseGroupMember{}
	return d
}
