package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// SyncGroup, versions 0-5. 3: static members. 5: the client says which protocol it
// believes in, and is told.

func (c *Core) sync(r coord.Request, req *kmsg.SyncGroupRequest) {
	g, err := c.memberGroup(req.Group)
	if err != nil {
		c.env.reply(nil, r, refusal(req, code(err)))
		return
	}
	g.membership.sync(r, req)
}

// memberGroup returns the group that the sender of a request claims to be a member of.
func (c *Core) memberGroup(id string) (*group, error) {
	g := c.groups[id]
	switch {
	case id == "":
		return nil, kerr.InvalidGroupID
	case g == nil:
		return nil, kerr.UnknownMemberID
	}
	return g, nil
}

func (g *classicGroup) sync(r coord.Request, req *kmsg.SyncGroupRequest) {
	m, err := g.validateSync(req)
	if err != nil {
		g.reject(r, err)
		return
	}
	if m.syncing != nil {
		g.reject(*m.syncing, kerr.RebalanceInProgress)
		m.syncing = nil
	}
	m.needsSync = false
	if g.state == Stable {
		g.replySync(m, r)
		return
	}
	m.syncing = &r
	if m.id == g.leader {
		g.assign(req.GroupAssignment)
	}
}

func (g *classicState) validateSync(req *kmsg.SyncGroupRequest) (*member, error) {
	m, err := g.validate(req.MemberID, req.InstanceID)
	switch {
	case err != nil:
		return nil, err
	case req.Generation > g.generation:
		// A crash took the generation away, between the join and the first sync that
		// would have kept it. Kafka says ILLEGAL_GENERATION, which clients pass on.
		return nil, kerr.RebalanceInProgress
	case req.Generation != g.generation:
		return nil, kerr.IllegalGeneration
	case req.ProtocolType != nil && *req.ProtocolType != g.protocolType,
		req.Protocol != nil && *req.Protocol != g.protocol:
		return nil, kerr.InconsistentGroupProtocol
	case g.state == PreparingRebalance:
		return nil, kerr.RebalanceInProgress
	}
	return m, nil
}

// assign makes the generation stable with the leader's assignment. Members that it
// does not name get nothing.
func (g *classicGroup) assign(parts []kmsg.SyncGroupRequestGroupAssignment) {
	for _, m := range g.members {
		m.assignment = []byte{}
	}
	for _, p := range parts {
		if m := g.member(p.MemberID); m != nil {
			m.assignment = p.MemberAssignment
		}
	}
	g.moveTo(Stable)
	g.writeMetadata()
	g.append()
	for _, m := range g.members {
		if m.syncing != nil {
			g.replySync(m, *m.syncing)
			m.syncing = nil
		}
	}
}

// replySync responds to a SyncGroup with the member's assignment.
func (g *classicGroup) replySync(m *member, r coord.Request) {
	g.touch(m)
	resp := r.Body.ResponseKind().(*kmsg.SyncGroupResponse)
	resp.ProtocolType, resp.Protocol = new(g.protocolType), new(g.protocol)
	resp.MemberAssignment = append([]byte{}, m.assignment...)
	g.reply(r, resp)
}
