package group

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/log/internal/coord"
)

// ownership is the set of partitions that a member reports as owned; nil if unreported.
type ownership map[topicPartition]struct{}

// hasAnyOf reports whether o overlaps p or is unreported.
func (o ownership) hasAnyOf(p partitions) bool {
	if o == nil {
		return true
	}
	for tp := range p {
		if _, ok := o[tp]; ok {
			return true
		}
	}
	return false
}

// within reports whether o was reported and is a subset of p.
func (o ownership) within(p partitions) bool {
	if o == nil {
		return false
	}
	for tp := range o {
		if !p.has(tp) {
			return false
		}
	}
	return true
}

// reconcile moves a member as far towards its target as possible and stages the result. If
// resubscribed, it also revokes unsubscribed topics when the target is unchanged.
func (g *consumerGroup) reconcile(m *consumerMember, owned ownership, resubscribed bool, topics coord.Topics) {
	if !resubscribed && m.reached(g.targetEpoch) {
		return
	}
	if next := g.next(m, owned, resubscribed, topics); !next.equal(&m.currentAssignment) {
		g.setAssignment(m, next)
	}
}

// next returns the member's next assignment, given the partitions that it still owns.
func (cg *consumerState) next(m *consumerMember, owned ownership, resubscribed bool, topics coord.Topics) currentAssignment {
	switch {
	case m.state == memberStable && m.epoch == cg.targetEpoch,
		m.state == memberUnrevoked && owned.hasAnyOf(m.revoking):
		if resubscribed {
			return cg.shrink(m, owned, topics)
		}
		return m.currentAssignment
	}
	return cg.advance(m, owned, topics)
}

// advance revokes first, then enters the target epoch and assigns the free partitions.
func (cg *consumerState) advance(m *consumerMember, owned ownership, topics coord.Topics) currentAssignment {
	wanted := cg.wanted(m, topics)
	keep, revoke := partitions{}, partitions{}
	for tp, since := range m.assigned {
		if wanted.has(tp) {
			keep[tp] = since
		} else {
			revoke[tp] = since
		}
	}
	if len(revoke) > 0 && owned.hasAnyOf(revoke) {
		return currentAssignment{epoch: m.epoch, previous: m.epoch, state: memberUnrevoked, assigned: keep, revoking: revoke}
	}
	next := currentAssignment{epoch: cg.targetEpoch, previous: m.epoch, state: memberStable, assigned: keep, revoking: partitions{}}
	for tp := range wanted {
		switch {
		case keep.has(tp):
		case cg.free(tp, m):
			keep[tp] = cg.targetEpoch
		default:
			next.state = memberUnreleased
		}
	}
	return next
}

// wanted returns the part of the target that the member still subscribes to.
func (cg *consumerState) wanted(m *consumerMember, topics coord.Topics) partitions {
	ids := cg.subscribedIDs(m, topics)
	wanted := partitions{}
	for tp := range cg.target[m.id] {
		if _, ok := slices.BinarySearchFunc(ids, tp.topic, compareIDs); ok {
			wanted[tp] = 0
		}
	}
	return wanted
}

// shrink revokes the partitions of topics that the member no longer subscribes to.
func (cg *consumerState) shrink(m *consumerMember, owned ownership, topics coord.Topics) currentAssignment {
	ids := cg.subscribedIDs(m, topics)
	keep, revoke := partitions{}, partitions{}
	maps.Copy(revoke, m.revoking)
	for tp, since := range m.assigned {
		if _, ok := slices.BinarySearchFunc(ids, tp.topic, compareIDs); ok {
			keep[tp] = since
		} else {
			revoke[tp] = since
		}
	}
	next := currentAssignment{epoch: m.epoch, previous: m.previous, state: m.state, assigned: keep, revoking: m.revoking}
	if len(keep) == len(m.assigned) {
		return next
	}
	next.previous = m.epoch
	if owned.hasAnyOf(revoke) {
		next.state, next.revoking = memberUnrevoked, revoke
	}
	return next
}

// setAssignment applies and stages a member's assignment and updates its revoke timer.
func (g *consumerGroup) setAssignment(m *consumerMember, next currentAssignment) {
	g.release(m)
	m.currentAssignment = next
	g.claim(m)
	g.stage(currentAssignmentKey, m.id, currentAssignmentValue(&m.currentAssignment))
	switch {
	case m.classic != nil: // the rejoin and sync timers apply instead
	case m.state == memberUnrevoked:
		g.setTimer(revokeTimer, m.id, m.rebalanceTimeout)
	default:
		g.clearTimer(revokeTimer, m.id)
	}
}
