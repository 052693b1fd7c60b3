package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// validateCommit accepts a commit from a member in its current epoch, or from a standalone
// consumer while the group is empty.
//
// A member learns its new epoch from a heartbeat response, so a commit in flight may carry
// an older one. That is accepted if the member has owned the partitions since that epoch
// (KIP-1251), because no other member can have committed in between.
func (cg *consumerState) validateCommit(r coord.Request, req *kmsg.OffsetCommitRequest) error {
	if req.Generation < 0 && len(cg.members) == 0 {
		return nil
	}
	m := cg.members[req.MemberID]
	switch {
	case m == nil:
		return kerr.UnknownMemberID
	case m.classic == nil && req.Version < 9:
		return kerr.UnsupportedVersion
	}
	return m.checkCommit(req.Generation, func(yield func(topicPartition) bool) {
		for _, t := range req.Topics {
			known := resolve(r.Topics, req.Version >= 10, t.Topic, t.TopicID)
			for _, p := range t.Partitions {
				if known.err == nil && !yield(topicPartition{known.id, p.Partition}) {
					return
				}
			}
		}
	})
}

// validateTxnCommit is like validateCommit but reports a stale epoch as
// ILLEGAL_GENERATION: a producer does not know member epochs and can only start over.
func (cg *consumerState) validateTxnCommit(r coord.Request, req *kmsg.TxnOffsetCommitRequest) error {
	if req.Generation < 0 && (len(cg.members) == 0 || req.MemberID == "" && req.InstanceID == nil) {
		return nil
	}
	m := cg.members[req.MemberID]
	if m == nil {
		return kerr.UnknownMemberID
	}
	err := m.checkCommit(req.Generation, func(yield func(topicPartition) bool) {
		for _, t := range req.Topics {
			known := resolve(r.Topics, req.Version >= 6, t.Topic, t.TopicID)
			for _, p := range t.Partitions {
				if known.err == nil && !yield(topicPartition{known.id, p.Partition}) {
					return
				}
			}
		}
	})
	if err != nil {
		return kerr.IllegalGeneration
	}
	return nil
}

func (m *consumerMember) checkCommit(epoch int32, each func(func(topicPartition) bool)) error {
	stale := error(kerr.StaleMemberEpoch)
	if m.classic != nil {
		stale = kerr.IllegalGeneration
	}
	switch {
	case epoch == m.epoch:
		return nil
	case epoch > m.epoch || epoch < 0:
		return stale
	}
	for tp := range each {
		if since, ok := m.heldSince(tp); !ok || since > epoch {
			return stale
		}
	}
	return nil
}

// validateFetch checks the member epoch, if the OffsetFetch names a member.
func (cg *consumerState) validateFetch(id *string, epoch int32) error {
	if id == nil && epoch < 0 {
		return nil
	}
	m := cg.members[text(id)]
	switch {
	case m == nil:
		return kerr.UnknownMemberID
	case epoch == m.epoch:
		return nil
	case m.classic != nil:
		return kerr.IllegalGeneration
	}
	return kerr.StaleMemberEpoch
}
