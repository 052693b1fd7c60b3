package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/core"
)

// group is the part of a group that survives a change of protocol.
type group struct {
	env        *env
	offsets    *offsetStore
	id         string
	token      core.Token // latest append that changed the group or its offsets
	membership membership // never nil: a group with only offsets is an empty classic group
}

// membership is a group protocol: *classicGroup, *consumerGroup or *shareGroup. The first two
// serve the classic requests, because a consumer group has classic members during a migration.
// join, leave and expire may migrate the group, which replaces group.membership.
type membership interface {
	// join and sync respond to r, in this step or a later one.
	join(r coord.Request, req *kmsg.JoinGroupRequest)
	sync(r coord.Request, req *kmsg.SyncGroupRequest)
	heartbeat(req *kmsg.HeartbeatRequest) error
	// leave removes members and returns one result for each.
	leave(members []kmsg.LeaveGroupRequestMember) []error
	// startTimers starts the members' timers after replay; expire handles one that fired.
	startTimers()
	expire(key timerKey)

	// The validate methods check that the sender may commit or fetch the group's offsets.
	validateCommit(r coord.Request, req *kmsg.OffsetCommitRequest) error
	validateTxnCommit(r coord.Request, req *kmsg.TxnOffsetCommitRequest) error
	validateFetch(memberID *string, epoch int32) error
	// subscribed reports whether any member subscribes to the topic.
	subscribed(topic string) bool
	// retentionStart returns the time from which retention counts for an offset
	// committed at commitMs, or false if the offset must not expire.
	retentionStart(topic string, commitMs int64) (startMs int64, expires bool)

	// empty reports whether the group has no members, joined or pending.
	empty() bool
	// summary describes the group, except for its ID and offsets.
	summary() Summary
	// stageTombstones deletes the protocol's records from the log.
	stageTombstones()
}

// classic returns the group as a classic group, or nil if it is not one. g may be nil.
func (g *group) classic() (cl *classicGroup) {
	if g != nil {
		cl, _ = g.membership.(*classicGroup)
	}
	return cl
}

// consumer returns the group as a consumer group, or nil if it is not one. g may be nil.
func (g *group) consumer() (cg *consumerGroup) {
	if g != nil {
		cg, _ = g.membership.(*consumerGroup)
	}
	return cg
}

// share returns the group as a share group, or nil if it is not one. g may be nil.
func (g *group) share() (sg *shareGroup) {
	if g != nil {
		sg, _ = g.membership.(*shareGroup)
	}
	return sg
}

// resetToClassic replaces the membership with an empty classic group.
func (g *group) resetToClassic() *classicGroup {
	cl := &classicGroup{g, classicState{static: map[string]*member{}, pending: map[string]struct{}{}}}
	g.membership = cl
	return cl
}

// setTimer starts or restarts a member's timer, or the group's if member is "".
func (g *group) setTimer(kind timerKind, member string, d time.Duration) {
	g.env.timers.Set(timerKey{kind, g.id, member}, g.env.now+d)
}

func (g *group) clearTimer(kind timerKind, member string) {
	g.env.timers.Clear(timerKey{kind, g.id, member})
}

func (g *group) flush()                            { g.env.flush(g) }
func (g *group) reply(r coord.Request, resp any)   { g.env.reply(g, r, resp) }
func (g *group) reject(r coord.Request, err error) { g.reply(r, errorResponse(r.Body, errorCode(err))) }
