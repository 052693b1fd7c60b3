package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

const (
	shareProtocol = "share"
	// maxShareIDBytes bounds the IDs of share groups and their members. A group's ID is repeated
	// in the record of each partition, and one heartbeat can write all of those.
	maxShareIDBytes = 255
)

// shareGroup is the membership of a share group (KIP-932), and its state in each partition.
//
// Members lock records at the partitions' leaders, so an assignment only spreads the load.
// Nothing is revoked, and a member reaches the group's epoch with its next heartbeat.
//
//  1. The assignment follows from the subscriptions and the topics, and is not stored. The
//     epoch rises when either changes.
//  2. A partition has a committed state before a member is told to read it.
//  3. Only heartbeats and resets create states. A late leader cannot revive a deleted one.
//  4. A share group has no committed offsets, and never changes its protocol.
type shareGroup struct {
	*group
	shareEpoch
	members map[string]*shareMember
	states  map[topicPartition]shareState

	seen     uint64                // the metadata version that hash was checked against
	assigned map[string]partitions // by member; nil until a heartbeat of this epoch needs it
}

// shareEpoch is the group's own record.
type shareEpoch struct {
	epoch   int32
	hash    int64 // of the subscribed topics
	beganMs int64 // the retention of a group without members and positions counts from here
}

type shareMember struct {
	epoch          int32
	previous       int32 // the epoch that the member has if our last response was lost
	rack           *string
	clientID, host string
	topics         []string // sorted
}

func newShareGroup() *shareGroup {
	return &shareGroup{members: map[string]*shareMember{}, states: map[topicPartition]shareState{}}
}

// shareGroup finds a share group. A caller that lets it create one must bump its epoch.
func (c *Core) shareGroup(id string, create bool) (*shareGroup, error) {
	switch g := c.groups[id]; {
	case id == "":
		return nil, errorf(kerr.InvalidGroupID, "The group id is empty.")
	case g.share() != nil:
		return g.share(), nil
	case g != nil:
		return nil, errorf(kerr.GroupIDNotFound, "Group %s is not a share group, but a %s group: use another name, or delete that group.", id, g.membership.summary().Type)
	case !create:
		return nil, errorf(kerr.GroupIDNotFound, "Group %s not found.", id)
	case len(id) > maxShareIDBytes:
		return nil, errorf(kerr.InvalidGroupID, "The id of a share group can have %d bytes, not %d.", maxShareIDBytes, len(id))
	}
	return c.installShare(id, newShareGroup()), nil
}

func (c *Core) installShare(id string, g *shareGroup) *shareGroup {
	g.group = c.group(id)
	g.membership = g
	return g
}

func (g *shareGroup) bumpEpoch() {
	g.epoch++
	g.beganMs = g.env.wall()
	g.assigned = nil
	g.env.stage(shareKey{kind: shareEpochKey, group: g.id}.encode(), g.shareEpoch.encode())
}

// subscribers returns the sorted IDs of each topic's members.
func (g *shareGroup) subscribers() map[string][]string {
	byTopic := map[string][]string{}
	for _, id := range sortedKeys(g.members) {
		for _, topic := range g.members[id].topics {
			byTopic[topic] = append(byTopic[topic], id)
		}
	}
	return byTopic
}

func (g *shareGroup) removeMember(id string) {
	delete(g.members, id)
	g.clearTimer(sessionTimer, id)
	g.env.stage(shareKey{kind: shareMemberKey, group: g.id, member: id}.encode(), nil)
	g.hash, g.seen = topicsHash(sortedKeys(g.subscribers()), g.env.latest), 0
	g.bumpEpoch()
}

func (g *shareGroup) times() Times {
	return g.env.cfg.Share.times(func(key string) (value string) {
		if g.env.settings != nil {
			value, _ = g.env.settings.GroupConfig(g.id, key)
		}
		return value
	})
}

func (g *shareGroup) startTimers() {
	for _, id := range sortedKeys(g.members) {
		g.setTimer(sessionTimer, id, g.times().Session)
	}
}

func (g *shareGroup) expire(key timerKey) {
	if g.members[key.member] != nil {
		g.env.notify(MemberExpired{Group: g.id, Member: key.member, Reason: expiryReasons[sessionTimer]})
		g.removeMember(key.member)
		g.flush()
	}
}

func (g *shareGroup) empty() bool { return len(g.members) == 0 }

func (g *shareGroup) summary() Summary {
	state := Stable
	if g.empty() {
		state = Empty
	}
	return Summary{Type: shareProtocol, State: state.String(), ProtocolType: shareProtocol, Members: len(g.members)}
}

func (g *shareGroup) stageTombstones() {
	g.deleteStates(func(topicRef) bool { return true })
	g.env.stage(shareKey{kind: shareEpochKey, group: g.id}.encode(), nil)
}

// The requests of the other protocols get Kafka's answers.

func (g *shareGroup) join(r coord.Request, _ *kmsg.JoinGroupRequest) {
	g.reject(r, kerr.InconsistentGroupProtocol)
}

func (g *shareGroup) sync(r coord.Request, _ *kmsg.SyncGroupRequest) {
	g.reject(r, kerr.UnknownMemberID)
}

func (*shareGroup) leave(members []kmsg.LeaveGroupRequestMember) []error {
	return slices.Repeat([]error{kerr.UnknownMemberID}, len(members))
}

func (*shareGroup) validateCommit(coord.Request, *kmsg.OffsetCommitRequest) error {
	return kerr.GroupIDNotFound
}

func (*shareGroup) validateTxnCommit(coord.Request, *kmsg.TxnOffsetCommitRequest) error {
	return kerr.GroupIDNotFound
}

func (*shareGroup) heartbeat(*kmsg.HeartbeatRequest) error     { return kerr.UnknownMemberID }
func (*shareGroup) validateFetch(*string, int32) error         { return nil }
func (*shareGroup) subscribed(string) bool                     { return false }
func (*shareGroup) retentionStart(string, int64) (int64, bool) { return 0, false }
