package group

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// State is the state of a classic group.
//
//	Empty --join--> PreparingRebalance --all joined or time is up--> CompletingRebalance
//	  ^                 |        ^                                        |
//	  +---no members----+        +--- member joins, leaves, expires ---+  | leader syncs
//	                                                                   |  v
//	                                                                   Stable
type State uint8

// The states. A deleted group is not kept.
const (
	Empty State = iota
	PreparingRebalance
	CompletingRebalance
	Stable
)

var stateNames = [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable"}

// String returns the state's name as Kafka's tools show it.
func (s State) String() string { return stateNames[s] }

// classicState holds the generation and members of a classic group. Its methods use no
// clock, write no records and send no responses.
type classicState struct {
	state   State
	stateMs int64 // Unix time of the last transition

	generation   int32
	protocolType string
	protocol     string // chosen for this generation
	leader       string // member ID, "" if none

	members []*member           // in join order
	static  map[string]*member  // by group.instance.id
	pending map[string]struct{} // member IDs issued but not yet used (KIP-394)

	// initialDeadline caps the initial rebalance delay; it is 0 outside that delay.
	initialDeadline time.Duration

	written bool // the log has a metadata record for the group
}

// member is a member of a classic group.
type member struct {
	id               string
	instance         *string // group.instance.id of a static member (KIP-345)
	clientID, host   string
	session          time.Duration
	rebalanceTimeout time.Duration
	protocols        []kmsg.JoinGroupRequestProtocol // in order of preference
	assignment       []byte

	isNew     bool           // has not completed its first join
	needsSync bool           // has not sent SyncGroup in this generation
	joining   *coord.Request // the JoinGroup that waits, or nil
	syncing   *coord.Request // the SyncGroup that waits, or nil
}

func (g *classicState) member(id string) *member {
	for _, m := range g.members {
		if m.id == id {
			return m
		}
	}
	return nil
}

func (g *classicState) add(m *member) {
	g.members = append(g.members, m)
	if m.instance != nil {
		g.static[*m.instance] = m
	}
	if g.leader == "" {
		g.leader = m.id
	}
}

func (g *classicState) remove(m *member) {
	g.members = slices.DeleteFunc(g.members, func(x *member) bool { return x == m })
	if m.instance != nil && g.static[*m.instance] == m {
		delete(g.static, *m.instance)
	}
	if g.leader == m.id {
		g.leader = ""
		if len(g.members) > 0 {
			g.leader = g.members[0].id
		}
	}
}

func (g *classicState) empty() bool {
	return g.state == Empty && len(g.pending) == 0
}

// rebalanceTimeout returns the longest rebalance timeout of any member.
func (g *classicState) rebalanceTimeout() time.Duration {
	var d time.Duration
	for _, m := range g.members {
		d = max(d, m.rebalanceTimeout)
	}
	return d
}

// allJoined reports whether every member has rejoined and none is pending.
func (g *classicState) allJoined() bool {
	return len(g.pending) == 0 && !slices.ContainsFunc(g.members, func(m *member) bool { return m.joining == nil })
}

// supports reports whether all members support at least one of the protocols.
func (g *classicState) supports(protocolType string, protocols []kmsg.JoinGroupRequestProtocol) bool {
	if len(g.members) == 0 {
		return protocolType != "" && len(protocols) > 0
	}
	return protocolType == g.protocolType && slices.ContainsFunc(protocols,
		func(p kmsg.JoinGroupRequestProtocol) bool { return g.allSupport(p.Name) })
}

func (g *classicState) allSupport(protocol string) bool {
	return !slices.ContainsFunc(g.members, func(m *member) bool { return !hasProtocol(m.protocols, protocol) })
}

func hasProtocol(protocols []kmsg.JoinGroupRequestProtocol, name string) bool {
	return slices.ContainsFunc(protocols, func(p kmsg.JoinGroupRequestProtocol) bool { return p.Name == name })
}

// metadata returns the member's metadata for a protocol.
func (m *member) metadata(protocol string) []byte {
	for _, p := range m.protocols {
		if p.Name == protocol {
			return p.Metadata
		}
	}
	return []byte{}
}

// selectProtocol returns the protocol with the most votes. Each member votes for its first
// protocol that all members support; the leader's order breaks ties.
func (g *classicState) selectProtocol() string {
	votes := map[string]int{}
	for _, m := range g.members {
		for _, p := range m.protocols {
			if g.allSupport(p.Name) {
				votes[p.Name]++
				break
			}
		}
	}
	best := ""
	for _, p := range g.member(g.leader).protocols {
		if votes[p.Name] > votes[best] {
			best = p.Name
		}
	}
	return best
}

// sameProtocols reports whether x and y have equal names and metadata.
func sameProtocols(x, y []kmsg.JoinGroupRequestProtocol) bool {
	return slices.EqualFunc(x, y, func(a, b kmsg.JoinGroupRequestProtocol) bool {
		return a.Name == b.Name && string(a.Metadata) == string(b.Metadata)
	})
}

// validate returns the member, or an error if it is unknown or its instance was fenced.
func (g *classicState) validate(id string, instance *string) (*member, error) {
	if instance != nil {
		m := g.static[*instance]
		switch {
		case m == nil:
			return nil, kerr.UnknownMemberID
		case m.id != id:
			return nil, kerr.FencedInstanceID
		}
		return m, nil
	}
	if m := g.member(id); m != nil {
		return m, nil
	}
	return nil, kerr.UnknownMemberID
}

// checkCommit validates a commit and returns its member. The member is nil for a
// standalone commit to an empty group and for a transactional one that predates KIP-447.
func (g *classicState) checkCommit(memberID string, instance *string, generation int32, inTxn bool) (*member, error) {
	if generation < 0 && g.state == Empty {
		return nil, nil
	}
	if generation < 0 && memberID == "" && instance == nil {
		if inTxn {
			return nil, nil
		}
		return nil, kerr.UnknownMemberID
	}
	m, err := g.validate(memberID, instance)
	switch {
	case err != nil:
		return nil, err
	case generation != g.generation:
		return nil, kerr.IllegalGeneration
	case !inTxn && g.state == CompletingRebalance:
		return nil, kerr.RebalanceInProgress
	}
	return m, nil
}

func (g *classicState) validateTxnCommit(_ coord.Request, req *kmsg.TxnOffsetCommitRequest) error {
	_, err := g.checkCommit(req.MemberID, req.InstanceID, req.Generation, true)
	return err
}

func (g *classicState) validateFetch(*string, int32) error { return nil }

// retentionStart follows Kafka. Once all members have left, retention counts from when
// the last one did, however old the commit is. It counts from the commit for standalone
// consumers and for topics that a stable group no longer subscribes to. Nothing expires
// during a rebalance or if the members are not consumers.
func (g *classicState) retentionStart(topic string, commitMs int64) (int64, bool) {
	switch {
	case g.state != Empty:
		return commitMs, g.state == Stable && g.protocolType == consumerProtocol && !g.mightSubscribe(topic)
	case g.protocolType == "":
		return commitMs, len(g.pending) == 0
	case g.stateMs > 0:
		return g.stateMs, true
	}
	return commitMs, true
}

func (g *classicState) subscribed(topic string) bool {
	if g.protocolType != consumerProtocol {
		return false
	}
	for _, m := range g.members {
		for _, p := range m.protocols {
			var meta kmsg.ConsumerMemberMetadata
			if meta.ReadFrom(p.Metadata) == nil && slices.Contains(meta.Topics, topic) {
				return true
			}
		}
	}
	return false
}

// mightSubscribe reports whether any member subscribes to the topic or has a subscription
// that cannot be parsed.
func (g *classicState) mightSubscribe(topic string) bool {
	for _, m := range g.members {
		if sub, err := m.subscription(); err != nil || slices.Contains(sub.Topics, topic) {
			return true
		}
	}
	return false
}

func (g *classicState) summary() Summary {
	return Summary{Type: "classic", State: g.state.String(), ProtocolType: g.protocolType, Members: len(g.members)}
}
