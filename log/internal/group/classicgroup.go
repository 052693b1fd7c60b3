package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// classicGroup runs the classic protocol: all members rejoin, the leader computes the
// assignment, and SyncGroup distributes it.
type classicGroup struct {
	*group
	classicState
}

func (g *classicGroup) startTimers() {
	for _, m := range g.members {
		g.touch(m)
	}
}

func (g *classicGroup) expire(key timerKey) {
	switch key.kind {
	case sessionTimer:
		g.sessionExpired(key.member)
	case pendingTimer:
		g.clearPending(key.member)
		g.tryCompleteJoin()
	case rebalanceTimer, initialTimer:
		g.initialLimit = 0
		g.completeJoin()
	case syncTimer:
		g.syncExpired()
	}
}

func (g *classicGroup) heartbeat(req *kmsg.HeartbeatRequest) error {
	m, err := g.validate(req.MemberID, req.InstanceID)
	switch {
	case err != nil:
		return err
	case req.Generation != g.generation:
		return kerr.IllegalGeneration
	}
	g.touch(m)
	if g.state == PreparingRebalance {
		return kerr.RebalanceInProgress
	}
	return nil
}

// validateCommit also counts a member's commit as a heartbeat.
func (g *classicGroup) validateCommit(_ coord.Request, req *kmsg.OffsetCommitRequest) error {
	m, err := g.mayCommit(req.MemberID, req.InstanceID, req.Generation, false)
	if m != nil {
		g.touch(m)
	}
	return err
}

func (g *classicState) validateTxnCommit(_ coord.Request, req *kmsg.TxnOffsetCommitRequest) error {
	_, err := g.mayCommit(req.MemberID, req.InstanceID, req.Generation, true)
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
		return commitMs, g.state == Stable && g.protocolType == consumerProtocol && !g.mayRead(topic)
	case g.protocolType == "":
		return commitMs, len(g.pending) == 0
	case g.stateMs > 0:
		return g.stateMs, true
	}
	return commitMs, true
}

func (g *classicState) summary() Summary {
	return Summary{Type: "classic", State: g.state.String(), ProtocolType: g.protocolType,
		Protocol: g.protocol, Epoch: g.generation, Members: len(g.members)}
}

func (g *classicGroup) noteTombstones() {
	if g.written {
		g.env.note(metadataKey(g.id), nil)
	}
}
