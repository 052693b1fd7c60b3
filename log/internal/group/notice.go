package group

import "github.com/millrace/millrace/log/internal/core"

// What a core has to tell the operator, as the State of a core.Install: a core has no
// logger. Each is told once what it is about is committed.
type (
	// OffsetsExpired: committed offsets of a group were older than their retention.
	OffsetsExpired struct {
		Group string
		// Offsets is how many.
		Offsets int
		// Deleted: nothing was left of the group.
		Deleted bool
	}
	// MemberExpired: a member of a consumer group was removed because it was late.
	MemberExpired struct{ Group, Member, Reason string }
	// GroupMigrated: a group with members changed its protocol.
	GroupMigrated struct {
		Group string
		// To is "classic" or "consumer".
		To      string
		Members int
	}
)

// notify queues a notice until the present step's changes are appended.
func (e *env) notify(notice any) { e.notices = append(e.notices, notice) }

// flushNotices gives out the notices of the step.
func (e *env) flushNotices() {
	for _, n := range e.notices {
		e.out.AddAfter(e.token, core.Install{State: n})
	}
	e.notices = e.notices[:0]
}

// logNotice carries a notice to the log.
func (c *Coordinator) logNotice(_ int32, i core.Install) {
	switch n := i.State.(type) {
	case OffsetsExpired:
		c.logger.Info("committed offsets expired", "group", n.Group, "offsets", n.Offsets, "group_deleted", n.Deleted)
	case MemberExpired:
		c.logger.Info("member removed from its group", "group", n.Group, "member", n.Member, "reason", n.Reason)
	case GroupMigrated:
		c.logger.Info("group changed its protocol", "group", n.Group, "protocol", n.To, "members", n.Members)
	}
}
