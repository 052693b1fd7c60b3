package txn

import "cmp"

// Stamp orders a coordinator's statements about one transactional ID. It names the record
// of __transaction_state on which a statement rests. The zero Stamp precedes all others.
type Stamp struct {
	CoordinatorEpoch int32
	End              int64 // the offset after the record
}

func (s Stamp) before(other Stamp) bool {
	return cmp.Or(cmp.Compare(s.CoordinatorEpoch, other.CoordinatorEpoch), cmp.Compare(s.End, other.End)) < 0
}

// Guard decides, on a partition's leader, which batches and markers of one producer may
// enter the log. It is pure and lasts for one leader epoch; the zero value admits no batch.
//
// The leader hears two things from the coordinator: "the partition is in the transaction"
// and "the transaction has ended". They travel separately, and either can be late. A late
// verification would open a transaction that nobody ends (KIP-890), and a late marker would
// end the producer's next one (KIP-1228). Producer epochs tell transactions apart only in
// version 2, so both statements carry a Stamp:
//
//  1. Batches are admitted from a verification until the next marker.
//  2. A statement older than one already accepted has no effect.
//  3. A Guard may be forgotten only while Idle: the log then has no open transaction that
//     it admitted, so a late marker ends nothing.
//
// The caller keeps the Guard while it waits for a verification, and appends in the order
// of the decisions.
type Guard struct {
	state           guardState
	latest          Stamp
	transactionalID string
	producerEpoch   int16
}

type guardState uint8

const (
	guardIdle   guardState = iota
	guardOpen              // verified
	guardEnding            // the marker is accepted, but may not be in the log
)

// Verified records that the coordinator has the partition in the producer's transaction.
func (g *Guard) Verified(transactionalID string, producerEpoch int16, at Stamp) {
	if g.latest.before(at) {
		*g = Guard{guardOpen, at, transactionalID, producerEpoch}
	}
}

// Admits reports whether a batch belongs to the verified transaction.
func (g *Guard) Admits(transactionalID string, producerEpoch int16) bool {
	return g.state == guardOpen && g.producerEpoch == producerEpoch && g.transactionalID == transactionalID
}

// End reports whether a marker may be appended, and if so stops admitting batches. A
// repeated marker is accepted, since the first may not have committed (KAFKA-19999).
func (g *Guard) End(marker Stamp) bool {
	if marker.before(g.latest) {
		return false
	}
	*g = Guard{state: guardEnding, latest: marker}
	return true
}

// Ended records that an accepted marker needs no further attempt.
func (g *Guard) Ended(marker Stamp) {
	if g.latest == marker {
		g.state = guardIdle
	}
}

// Idle reports whether the Guard protects no transaction.
func (g *Guard) Idle() bool { return g.state == guardIdle }
