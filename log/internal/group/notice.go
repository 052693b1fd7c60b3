package group

import "github.com/millrace/millrace/log/internal/core"

// Notices are events for the operator. A core has no logger, so it emits them as the State
// of a core.Install once the change is committed.
type (
	// OffsetsExpired reports that a group's offsets outlived their retention.
	OffsetsExpired struct {
		Group string
		// Offsets is the number of expired offsets.
		Offsets int
		// Deleted is set if the group was deleted too.
		Deleted bool
	}
	// MemberExpired reports that a consumer group member timed out.
	MemberExpired struct{ Group, Member, Reason string }
	// GroupMigrated reports that a group with members changed its protocol.
	GroupMigrated struct {
		Group string
		// To is "classic" or "consumer".
		To      string
		Members int
	}
)

// notify queues a notice until the end of the step.
func (e *env) notify(notice any) { e.notices = append(e.notices, notice) }

// flushNotices emits the step's notices, to be logged once its appends are committed.
func (e *env) flushNotices() {
	for _, n := range e.notices {
		e.out.AddAfter(e.token, core.Install{State: n})
	}
	e.notices = e.notices[:0]
}

// logNotice logs a core's notice.
func (c *Coordinator) logNotice(_ int32, i core.Install) {
	switch n := i.State.(type) {
	case OffsetsExpired:
		c.opts.Logger.Info("committed offsets expired", "group", n.Group, "offsets", n.Offsets, "group_deleted", n.Deleted)
	case MemberExpired:
		c.opts.Logger.Info("member removed from its group", "group", n.Group, "member", n.Member, "reason", n.Reason)
	case GroupMigrated:
		c.opts.Logger.Info("group changed its protocol", "group", n.Group, "protocol", n.To, "members", n.Members)
	}
}
