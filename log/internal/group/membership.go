package group

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// JoinGroup, versions 0-9. 1: rebalance timeout. 4: a first join gets a member ID and an
// error (KIP-394). 5: static members (KIP-345). 7: protocol type in the response. 8: a
// reason. 9: a returning static leader can skip the assignment (KIP-814).

func (c *Core) join(r coord.Request, req *kmsg.JoinGroupRequest) {
	err := c.env.cfg.checkJoin(req)
	if err == nil && req.MemberID != "" && c.groups[req.Group] == nil {
		err = kerr.UnknownMemberID
	}
	if err != nil {
		c.env.reply(nil, r, errorResponse(req, errorCode(err)))
		return
	}
	g := c.group(req.Group)
	g.membership.join(r, req)
	c.removeIfUnused(g)
}

func (c *Config) checkJoin(req *kmsg.JoinGroupRequest) error {
	session := time.Duration(req.SessionTimeoutMillis) * time.Millisecond
	switch {
	case req.Group == "":
		return kerr.InvalidGroupID
	case session < c.MinSession || session > c.MaxSession:
		return kerr.InvalidSessionTimeout
	case req.ProtocolType == "" || len(req.Protocols) == 0:
		return kerr.InconsistentGroupProtocol
	}
	return nil
}

// joinResponse returns an empty response with the defaults that clients expect.
func joinResponse(req kmsg.Request) *kmsg.JoinGroupResponse {
	resp := req.ResponseKind().(*kmsg.JoinGroupResponse)
	resp.Generation = -1
	resp.Members = []kmsg.JoinGroupResponseMember{}
	if resp.Version < 7 {
		resp.Protocol = new("")
	}
	return resp
}

// SyncGroup, versions 0-5. 3: static members. 5: protocol type and name, both ways.

func (c *Core) sync(r coord.Request, req *kmsg.SyncGroupRequest) {
	g, err := c.memberGroup(req.Group)
	if err != nil {
		c.env.reply(nil, r, errorResponse(req, errorCode(err)))
		return
	}
	g.membership.sync(r, req)
}

// Heartbeat, versions 0-4. 3: static members.

// heartbeat responds without waiting for the group's appends. The response reveals only
// whether to rejoin, and a brief log stall should not expire sessions.
func (c *Core) heartbeat(r coord.Request, req *kmsg.HeartbeatRequest) {
	g, err := c.memberGroup(req.Group)
	if err == nil {
		err = g.membership.heartbeat(req)
	}
	resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
	resp.ErrorCode = errorCode(err)
	c.env.reply(nil, r, resp)
}

// LeaveGroup, versions 0-5. 3: several members at once, named by instance too, so
// that an administrator can remove them (KIP-345). 5: a reason.

func (c *Core) leave(r coord.Request, req *kmsg.LeaveGroupRequest) {
	resp := req.ResponseKind().(*kmsg.LeaveGroupResponse)
	resp.Members = []kmsg.LeaveGroupResponseMember{}
	if req.Group == "" {
		resp.ErrorCode = kerr.InvalidGroupID.Code
		c.env.reply(nil, r, resp)
		return
	}
	g := c.groups[req.Group]
	leaving := req.Members
	if req.Version < 3 {
		one := kmsg.NewLeaveGroupRequestMember()
		one.MemberID = req.MemberID
		leaving = []kmsg.LeaveGroupRequestMember{one}
	}
	errs := slices.Repeat([]error{kerr.UnknownMemberID}, len(leaving))
	if g != nil {
		errs = g.membership.leave(leaving)
		c.removeIfUnused(g)
	}
	for i, l := range leaving {
		m := kmsg.NewLeaveGroupResponseMember()
		m.MemberID = l.MemberID
		m.InstanceID = l.InstanceID
		m.ErrorCode = errorCode(errs[i])
		resp.Members = append(resp.Members, m)
	}
	if req.Version < 3 {
		resp.ErrorCode = resp.Members[0].ErrorCode
		resp.Members = []kmsg.LeaveGroupResponseMember{}
	}
	c.env.reply(g, r, resp)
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
