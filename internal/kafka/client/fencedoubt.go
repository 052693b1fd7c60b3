package client

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// maxDoubtedJoins bounds how often two processes that start together take an instance ID from each other.
const maxDoubtedJoins = 3

// fenceDoubt decides whether FENCED_INSTANCE_ID shows that another process has a static member's instance ID. While
// brokers stall, a member can get that error without any rival, in two ways:
//
//   - Apache Kafka stores a new member ID only when the rebalance completes. A coordinator that loads the group before
//     then has the instance's former member ID.
//   - A JoinGroup that has timed out can arrive after its retry. If it has no member ID, it replaces its own sender.
//
// A doubted fence counts as UNKNOWN_MEMBER_ID, so the member joins again. If there was a rival, that one is fenced instead.
type fenceDoubt struct {
	synced string    // the member ID of the last generation
	joins  int       // doubted since that generation began
	until  time.Time // a JoinGroup that has timed out may be on its way until then
}

// joined records a new generation. Its join began at the given time, and requests time out no sooner than after timeout.
func (d *fenceDoubt) joined(member string, began time.Time, timeout time.Duration) {
	// TCP doubles its pauses, so it delivers a request within twice the time that it has been trying.
	now := time.Now()
	if took := now.Sub(began); member != d.synced && took > timeout {
		d.until = now.Add(took)
	}
	d.synced, d.joins = member, 0
}

// ofJoin returns the error code to act on, for that of a JoinGroup or SyncGroup which was sent as member.
func (d *fenceDoubt) ofJoin(code int16, member string) int16 {
	if code == kerr.FencedInstanceID.Code && (member == "" || member != d.synced) && d.joins < maxDoubtedJoins {
		d.joins++
		return kerr.UnknownMemberID.Code
	}
	return d.ofHeartbeat(code)
}

// ofHeartbeat returns the error code to act on, for that of a Heartbeat.
func (d *fenceDoubt) ofHeartbeat(code int16) int16 {
	if code == kerr.FencedInstanceID.Code && time.Now().Before(d.until) {
		return kerr.UnknownMemberID.Code
	}
	return code
}
