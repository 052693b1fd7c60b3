package group

import (
	"errors"
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// Groups migrate online, as with Kafka's group.consumer.migration.policy=bidirectional.
// The first consumer protocol member upgrades a classic group, whose members keep using
// the classic protocol. When only classic members remain, the group is downgraded. An
// empty group adopts the protocol of its next member. Offsets are kept.
//
// The old protocol's tombstones and the new protocol's records share one batch.

// checkUpgrade checks that g is or can become a consumer group. g may be nil.
func (c *Config) checkUpgrade(g *group, id string, joining bool) error {
	switch cl := g.classic(); {
	case g == nil && !joining:
		return errorf(kerr.GroupIDNotFound, "Consumer group %s not found.", id)
	case g.share() != nil:
		return errorf(kerr.GroupIDNotFound, "Group %s is not a consumer group, but a share group: use another name, or delete that group.", id)
	case cl == nil || joining && cl.state == Empty:
		return nil
	case !joining:
		return errorf(kerr.GroupIDNotFound, "Group %s is not a consumer group.", id)
	case cl.protocolType != consumerProtocol:
		return errorf(kerr.GroupIDNotFound, "Cannot upgrade classic group %s to consumer group because the group does not use the consumer embedded protocol.", id)
	case len(cl.members) >= c.MaxSize:
		return errorf(kerr.GroupMaxSizeReached, "The consumer group has reached its maximum capacity of %d members.", c.MaxSize)
	}
	return nil
}

// upgrade converts the group to a consumer group. On error nothing has changed.
func (g *classicGroup) upgrade(topics coord.Topics) (*consumerGroup, error) {
	cg := &consumerGroup{g.group, newConsumerState()}
	for _, m := range g.members {
		cm, err := convertMember(g, m, topics)
		if err != nil {
			return nil, errorf(kerr.GroupIDNotFound, "Cannot upgrade classic group %s to consumer group because %v.", g.id, err)
		}
		cg.members[m.id] = cm
	}
	if len(g.members) > 0 {
		cg.epoch, cg.targetEpoch = g.generation, g.generation
	}
	cg.buildIndexes()
	for _, m := range g.members {
		g.failWaiting(m, kerr.RebalanceInProgress)
		g.clearTimer(sessionTimer, m.id)
	}
	for _, id := range sortedKeys(g.pending) {
		g.clearPending(id)
	}
	for _, kind := range []timerKind{rebalanceTimer, initialTimer, syncTimer} {
		g.clearTimer(kind, "")
	}
	g.stageTombstones()
	g.membership = cg
	if !cg.empty() {
		cg.stageAll()
		g.env.notify(GroupMigrated{Group: g.id, To: "consumer", Members: len(cg.members)})
	}
	return cg, nil
}

// convertMember returns a classic member as a member of a consumer group.
func convertMember(g *classicGroup, m *member, topics coord.Topics) (*consumerMember, error) {
	sub, err := m.subscription()
	if err != nil {
		return nil, err
	}
	assigned, userData, err := parseAssignment(m.assignment, topics)
	if err != nil {
		return nil, err
	}
	if userData && !standardAssignors[g.protocol] {
		return nil, errors.New("an unsupported custom assignor is in use")
	}
	cm := newConsumerMember(m.id)
	cm.memberMetadata = memberMetadata{instance: m.instance, rack: sub.Rack, clientID: m.clientID, host: m.host, topics: names(sub.Topics),
		rebalanceTimeout: m.rebalanceTimeout, classic: &classicMetadata{m.session, m.protocols}}
	cm.epoch, cm.previous = g.generation, g.generation
	for tp := range assigned {
		cm.assigned[tp] = g.generation
	}
	cm.hasMetadata = true
	return cm, nil
}

// stageAll stages all records of a newly upgraded group. Each member's target is its
// current assignment.
func (g *consumerGroup) stageAll() {
	ids := g.sortedIDs()
	for _, id := range ids {
		g.stage(memberMetadataKey, id, memberMetadataValue(&g.members[id].memberMetadata))
	}
	g.stage(groupEpochKey, "", epochValue(g.epoch, g.hash))
	for _, id := range ids {
		g.target[id] = maps.Clone(g.members[id].assigned)
		g.stage(memberTargetKey, id, targetValue(g.target[id]))
	}
	g.stage(targetEpochKey, "", targetEpochValue(g.targetEpoch))
	for _, id := range ids {
		m := g.members[id]
		g.stage(currentAssignmentKey, id, currentAssignmentValue(&m.currentAssignment))
		g.renewSession(m)
	}
}

// shouldDowngrade reports whether members would remain, all of them classic.
func (cg *consumerState) shouldDowngrade(leaving []*consumerMember) bool {
	gone := 0
	for _, m := range leaving {
		if m.classic != nil {
			gone++
		}
	}
	stay := len(cg.members) - len(leaving)
	return stay > 0 && cg.classicMembers()-gone == stay
}

// downgrade removes the leaving members and converts the group to a classic group. The
// others keep their partitions until the next rebalance.
func (g *consumerGroup) downgrade(leaving []*consumerMember) *classicGroup {
	for _, m := range leaving {
		g.removeMember(m)
	}
	cl := g.resetToClassic()
	cl.protocolType, cl.generation = consumerProtocol, g.epoch
	for _, id := range g.sortedIDs() {
		m := g.members[id]
		g.clearMemberTimers(m)
		cl.add(&member{id: m.id, instance: m.instance, clientID: m.clientID, host: m.host, session: m.classic.session,
			rebalanceTimeout: m.rebalanceTimeout, protocols: m.classic.protocols})
	}
	cl.protocol = cl.selectProtocol()
	for _, m := range cl.members {
		m.assignment = assignmentBytes(g.members[m.id].assigned, m.metadata(cl.protocol), g.env.latest)
		cl.renewSession(m)
	}
	g.stageTombstones()
	cl.transitionTo(Stable)
	cl.stageMetadata()
	g.flush()
	g.env.notify(GroupMigrated{Group: g.id, To: "classic", Members: len(cl.members)})
	return cl
}

// subscription decodes the member's subscription, which is the same in all its protocols.
func (m *member) subscription() (kmsg.ConsumerMemberMetadata, error) {
	var sub kmsg.ConsumerMemberMetadata
	if len(m.protocols) == 0 || sub.ReadFrom(m.protocols[0].Metadata) != nil {
		return sub, errors.New("the embedded consumer protocol is malformed")
	}
	return sub, nil
}

// standardAssignors are the clients' built-in assignors. Their user data (librdkafka adds
// some) only serves the next rebalance; applications may depend on a custom assignor's.
var standardAssignors = map[string]bool{"range": true, "roundrobin": true, "sticky": true, "cooperative-sticky": true}

// parseAssignment decodes a classic assignment, omitting deleted topics. userData reports
// whether it carries user data.
func parseAssignment(b []byte, topics coord.Topics) (assigned partitions, userData bool, err error) {
	assigned = partitions{}
	if len(b) == 0 {
		return assigned, false, nil
	}
	var a kmsg.ConsumerMemberAssignment
	if a.ReadFrom(b) != nil {
		return nil, false, errors.New("the embedded consumer protocol is malformed")
	}
	for _, t := range a.Topics {
		id, n, ok := topics.Topic(t.Topic)
		if !ok {
			continue
		}
		for _, p := range t.Partitions {
			if p >= 0 && p < n {
				assigned[topicPartition{id, p}] = 0
			}
		}
	}
	return assigned, len(a.UserData) > 0, nil
}

// assignmentBytes encodes a classic assignment in the version of the member's metadata.
func assignmentBytes(p partitions, metadata []byte, topics coord.Topics) []byte {
	a := kmsg.NewConsumerMemberAssignment()
	if len(metadata) >= 2 {
		a.Version = max(0, int16(metadata[0])<<8|int16(metadata[1]))
	}
	for _, t := range byTopic(p) {
		if name, ok := topics.Name(t.id); ok {
			at := kmsg.NewConsumerMemberAssignmentTopic()
			at.Topic, at.Partitions = name, t.partitions
			a.Topics = append(a.Topics, at)
		}
	}
	return a.AppendTo(nil)
}
