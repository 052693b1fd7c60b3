package group

import (
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// Replay applies a committed record, repeating the change that produced it. Records arrive
// in offset order, before the first Step. Unknown record types are skipped and counted, so
// that a newer release's records do not block the other groups.
func (c *Core) Replay(r coord.Record) error {
	c.env.position = r.Offset
	if r.Control {
		for id := range c.offsets.completeTxn(r.ProducerID, r.ProducerEpoch, r.CoordinatorEpoch, r.Commit) {
			c.removeIfUnused(c.group(id))
		}
		return nil
	}
	if r.Transactional {
		p := c.offsets.producer(r.ProducerID)
		p.epoch, p.open = max(p.epoch, r.ProducerEpoch), true
	}
	k, isGroup, unknown, err := decodeKey(r.Key)
	switch {
	case err != nil:
		return fmt.Errorf("replay offset %d: %w", r.Offset, err)
	case isConsumerKey(unknown):
		k.group, err = c.replayConsumer(unknown, r.Key, r.Value)
	case isShareKey(unknown):
		k.group, err = c.replayShare(r.Key, r.Value)
	case unknown != 0:
		c.skipped++
		return nil
	case isGroup:
		err = c.replayMetadata(k.group, r.Value)
	default:
		err = c.replayOffset(k, r)
	}
	if err != nil {
		return fmt.Errorf("replay offset %d of group %q: %w", r.Offset, k.group, err)
	}
	return nil
}

// Skipped returns the number of replayed records of unknown types.
func (c *Core) Skipped() int { return c.skipped }

func (c *Core) replayOffset(k offsetKey, r coord.Record) error {
	if r.Value == nil {
		c.offsets.drop(k)
		c.removeIfUnused(c.groups[k.group])
		return nil
	}
	o, err := decodeOffset(r.Value)
	if err != nil {
		return err
	}
	o.position = r.Offset
	c.group(k.group) // an offset implies its group
	if r.Transactional {
		c.offsets.addPending(r.ProducerID, r.ProducerEpoch, k, o)
		return nil
	}
	c.offsets.store(k, o)
	return nil
}

func (c *Core) replayMetadata(id string, value []byte) error {
	if value == nil {
		if g := c.groups[id]; g != nil {
			g.resetToClassic()
			c.removeIfUnused(g)
		}
		return nil
	}
	v, err := decodeMetadata(value)
	if err != nil {
		return err
	}
	g := c.group(id).resetToClassic()
	g.restore(v)
	g.written = true
	return nil
}

// restore loads a metadata record into an empty state. A group with members is stable,
// because only assigned generations are written.
func (g *classicState) restore(v kmsg.GroupMetadataValue) {
	g.generation, g.protocolType = v.Generation, v.ProtocolType
	g.protocol, g.stateMs = text(v.Protocol), v.CurrentStateTimestamp
	for _, vm := range v.Members {
		g.add(&member{
			id: vm.MemberID, instance: vm.InstanceID, clientID: vm.ClientID, host: vm.ClientHost,
			session:          millis(vm.SessionTimeoutMillis),
			rebalanceTimeout: millis(max(vm.RebalanceTimeoutMillis, 0)),
			protocols:        []kmsg.JoinGroupRequestProtocol{{Name: g.protocol, Metadata: vm.Subscription}},
			assignment:       vm.Assignment,
		})
		g.state = Stable
	}
	if leader := g.member(text(v.Leader)); leader != nil {
		g.leader = leader.id
	}
}

// begin finishes replay and starts the timers. Every member gets a full session, because
// the elapsed time is unknown.
func (c *Core) begin(now time.Duration) {
	for id, state := range c.replayed {
		if state.epoch != 0 { // otherwise the group was deleted or downgraded
			state.finishReplay()
			g := c.group(id)
			g.membership = &consumerGroup{g, state}
		}
	}
	for id, g := range c.replayedShares {
		if g.epoch != 0 {
			c.installShare(id, g)
		}
	}
	c.replayed, c.replayedShares = nil, nil
	for _, id := range sortedKeys(c.groups) {
		c.groups[id].membership.startTimers()
	}
	for _, p := range c.offsets.producers {
		p.lastUsed = now
	}
	c.env.timers.Set(timerKey{kind: producerTimer}, now+producerRetention/24)
	if c.env.cfg.OffsetsRetention >= 0 {
		c.env.timers.Set(timerKey{kind: expiryTimer}, now+c.env.cfg.OffsetsCheck)
	}
}

// replayConsumer applies a consumer group record. It treats each key independently, since
// compaction may have removed any superseded record.
func (c *Core) replayConsumer(version int16, key, value []byte) (group string, err error) {
	group, subkey, err := decodeConsumerKey(key)
	if err != nil {
		return group, err
	}
	cg := c.replayed[group]
	if cg == nil {
		cg = newConsumerState()
		c.replayed[group] = cg
	}
	err = cg.replay(version, subkey, value)
	if cg.isZero() {
		delete(c.replayed, group)
	}
	return group, err
}

func (cg *consumerState) replay(version int16, subkey string, value []byte) (err error) {
	gone := value == nil
	switch version {
	case groupEpochKey:
		cg.epoch, cg.hash = 0, 0
		if !gone {
			cg.epoch, cg.hash, err = decodeEpoch(value)
		}
	case partitionMetadataKey:
		cg.legacy = !gone
	case targetEpochKey:
		cg.targetEpoch = 0
		if !gone {
			cg.targetEpoch, err = decodeTargetEpoch(value)
		}
	case memberTargetKey:
		delete(cg.target, subkey)
		if !gone {
			cg.target[subkey], err = decodeTarget(value)
		}
	case regexKey:
		delete(cg.regexes, subkey)
		if !gone {
			cg.regexes[subkey], err = decodeRegex(value)
		}
	case memberMetadataKey, currentAssignmentKey:
		err = cg.replayMember(version, subkey, value)
	}
	return err
}

// replayMember keeps a member as long as either of its two records exists.
func (cg *consumerState) replayMember(version int16, id string, value []byte) (err error) {
	m := cg.members[id]
	if m == nil {
		if value == nil {
			return nil
		}
		m = newConsumerMember(id)
		cg.members[id] = m
	}
	switch {
	case version == memberMetadataKey && value == nil:
		m.memberMetadata, m.hasMetadata = memberMetadata{}, false
	case version == memberMetadataKey:
		m.hasMetadata = true
		m.memberMetadata, err = decodeMemberMetadata(value)
	case value == nil:
		m.currentAssignment, m.hasAssignment = currentAssignment{assigned: partitions{}, revoking: partitions{}}, false
	default:
		m.hasAssignment = true
		m.currentAssignment, err = decodeCurrentAssignment(value)
	}
	if !m.hasMetadata && !m.hasAssignment {
		delete(cg.members, id)
	}
	return err
}

// finishReplay drops members and targets whose records are incomplete and rebuilds the
// indexes.
func (cg *consumerState) finishReplay() {
	maps.DeleteFunc(cg.members, func(_ string, m *consumerMember) bool { return !m.hasMetadata })
	maps.DeleteFunc(cg.target, func(id string, _ partitions) bool { return cg.members[id] == nil })
	cg.buildIndexes()
}
