package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// Heartbeat, versions 0-4. 3: static members.

// heartbeat answers at once, before what the group has appended is committed: the
// answer shows nothing but whether to rejoin, and a log that stands still for a
// moment should not end sessions.
func (c *Core) heartbeat(r coord.Request, req *kmsg.HeartbeatRequest) {
	g, err := c.memberGroup(req.Group)
	if err == nil {
		err = g.membership.heartbeat(req)
	}
	resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
	resp.ErrorCode = code(err)
	c.env.reply(nil, r, resp)
}
