package group

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// State is where a group stands in the classic protocol.
//
//	Empty --join--> PreparingRebalance --all joined or time is up--> CompletingRebalance
//	  ^                 |        ^                                        |
//	  +---nobody left---+        +--- member joins, leaves, expires ---+  | leader syncs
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

// String is the state's name as Kafka's tools show it.
func (s State) String() string { return stateNames[s] }

// classicState holds the generation and members of a classic group. Its methods use no
// clock, write no records and send no responses.
type classicState struct {
	state   State
	stateMs int64 // time of day when state was entered

	generation   int32
	protocolType string
	protocol     string // chosen for this generation
	leader       string // member id, "" if none

	members []*member           // in join order
	static  map[string]*member  // by group.instance.id
	pending map[string]struct{} // member ids given out and not used yet (KIP-394)

	// initialDeadline is when a first rebalance ends although members keep coming; 0 if
	// this is not a first rebalance.
	initialDeadline time.Duration

	written bool // the log has a metadata record for the group
}

// member is one member of a group.
type member struct {
	id               string
	instance         *string // group.instance.id of a static member (KIP-345)
	clientID, host   string
	session          time.Duration
	rebalanceTimeout time.Duration
	protocols        []kmsg.JoinGroupRequestProtocol // in order of preference
	assignment       []byte

	isNew     bool           // has not ended its first rebalance
	needsSync bool           // has not asked for its assignment in this generation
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

// empty reports whether the group has no members, nor any that are about to be.
func (g *classicState) empty() bool {
	return g.state == Empty && len(g.pending) == 0
}

// rebalanceTimeout is the longest that a member asked for.
func (g *classicState) rebalanceTimeout() time.Duration {
	var d time.Duration
	for _, m := range g.members {
		d = max(d, m.rebalanceTimeout)
	}
	return d
}

// allJoined reports whether nobody is missing for the next generation.
func (g *classicState) allJoined() bool {
	return len(g.pending) == 0 && !slices.ContainsFunc(g.members, func(m *member) bool { return m.joining == nil })
}

// supports reports whether a member with these protocols can be in the group: it
// must share one with everybody.
func (g *classicState) supports(protocolType string, protocols []kmsg.JoinGroupRequestProtocol) bool {
	if len(g.members) == 0 {
		return protocolType != "" && len(protocols) > 0
	}
	return protocolType == g.protocolType && slices.ContainsFunc(protocols,
		func(p kmsg.JoinGroupRequestProtocol) bool { return g.allSupport(p.Name) })
}

func (g *classicState) allSupport(protocol string) bool {
	return !slices.ContainsFunc(g.members, func(m *member) bool { return !m.supports(protocol) })
}

func (m *member) supports(protocol string) bool {
	return slices.ContainsFunc(m.protocols,
		func(p kmsg.JoinGroupRequestProtocol) bool { return p.Name == protocol })
}

// metadata is what the member said along with a protocol.
func (m *member) metadata(protocol string) []byte {
	for _, p := range m.protocols {
		if p.Name == protocol {
			return p.Metadata
		}
	}
	return []byte{}
}

// selectProtocol holds the vote: each member is for the first of its protocols that
// everybody knows. Equal votes go to the earliest in the leader's order.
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

// sameProtocols reports whether a join says nothing new.
func (m *member) sameProtocols(protocols []kmsg.JoinGroupRequestProtocol) bool {
	return slices.EqualFunc(m.protocols, protocols, func(a, b kmsg.JoinGroupRequestProtocol) bool {
		return a.Name == b.Name && string(a.Metadata) == string(b.Metadata)
	})
}

// validate finds a member by id, or says why it is none: unknown, or a static member
// that another process has replaced.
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

// checkCommit says who commits: a member, or nobody (nil) if the group is empty or, in
// a transaction, the client's protocol is older than KIP-447.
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

// subscribed reports whether a member of a consumer group reads the topic.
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

// mightSubscribe reports whether a member of a classic group of consumers subscribes to the
// topic, or says something that cannot be understood.
func (g *classicState) mightSubscribe(topic string) bool {
	for _, m := range g.members {
		if sub, err := m.subscription(); err != nil {
			return true
		} else if slices.Contains(sub.Topics, topic) {
			return true
		}
	}
	return false
}

func (g *classicState) summary() Summary {
	return Summary{Type: "classic", State: g.state.String(), ProtocolType: g.protocolType,
		Protocol: g.protocol, Epoch: g.generation, Members: len(g.members)}
}
