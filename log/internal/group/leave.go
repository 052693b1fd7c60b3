package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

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
		c.tidy(g)
	}
	for i, l := range leaving {
		m := kmsg.NewLeaveGroupResponseMember()
		m.MemberID, m.InstanceID, m.ErrorCode = l.MemberID, l.InstanceID, code(errs[i])
		resp.Members = append(resp.Members, m)
	}
	if req.Version < 3 {
		resp.ErrorCode = resp.Members[0].ErrorCode
		resp.Members = []kmsg.LeaveGroupResponseMember{}
	}
	c.env.reply(g, r, resp)
}

// leave removes members and says of each why it could not be.
func (g *classicGroup) leave(leaving []kmsg.LeaveGroupRequestMember) []error {
	errs := make([]error, len(leaving))
	for i, l := range leaving {
		errs[i] = g.leaveOne(l)
	}
	if slices.Contains(errs, nil) {
		g.afterRemoval()
	}
	return errs
}

func (g *classicGroup) leaveOne(l kmsg.LeaveGroupRequestMember) error {
	if _, ok := g.pending[l.MemberID]; ok && l.InstanceID == nil {
		g.clearPending(l.MemberID)
		return nil
	}
	if l.InstanceID != nil && l.MemberID == "" && g.static[*l.InstanceID] != nil {
		l.MemberID = g.static[*l.InstanceID].id // an administrator names only the instance
	}
	m, err := g.validate(l.MemberID, l.InstanceID)
	if err == nil {
		g.removeMember(m)
	}
	return err
}
