package meta

import (
	"context"
	"encoding/binary"

	"go.etcd.io/raft/v3"
)

// Barrier returns once m's image has every change that was committed before the call. A
// majority confirms the leader, so it fails on a node that is cut off. It writes nothing, and
// concurrent callers share a round trip.
func Barrier(ctx context.Context, m *Meta) error {
	if v := m.loop.view.Load(); v.leading && v.soleVoter && !m.loop.stalled.Load() {
		return nil
	}
	ticket := m.loop.tickets.Add(1)
	m.loop.wake()
	return m.forwarder.retry(ctx, func() bool { return m.loop.view.Load().confirmed >= ticket })
}

// reads tracks a Member's use of raft's ReadIndex. Tickets increase, and the confirmation of
// one covers all before it.
type reads struct {
	wanted, confirmed uint64
	// The ticket answered is confirmed once index is applied.
	answered, index uint64
}

// Confirm asks the leader for its commit index, until Confirmed reaches the ticket.
func (m *Member) Confirm(ticket uint64) {
	if ticket > m.reads.wanted {
		m.reads.wanted = ticket
		m.reads.ask(m)
	}
}

// Confirmed returns the highest ticket for which the image has all that was committed before
// its Confirm.
func (m *Member) Confirmed() uint64 { return m.reads.confirmed }

// ask sends the open request, if any. The incarnation keeps answers to an earlier process out.
func (r *reads) ask(m *Member) {
	if r.wanted > r.answered && m.raw.BasicStatus().Lead != raft.None {
		m.raw.ReadIndex(binary.BigEndian.AppendUint64(m.opts.Incarnation[:], r.wanted))
	}
}

// advance takes raft's answers, after the entries of the same Ready were applied.
func (r *reads) advance(m *Member, answers []raft.ReadState) {
	r.settle(m.image.Index())
	for _, a := range answers {
		// While one answer waits, later ones are dropped, or a lagging member might chase them forever.
		if c := a.RequestCtx; len(c) == len(ID{})+8 && ID(c) == m.opts.Incarnation && r.answered == r.confirmed {
			r.answered, r.index = max(r.answered, binary.BigEndian.Uint64(c[len(ID{}):])), a.Index
			r.settle(m.image.Index())
		}
	}
}

func (r *reads) settle(applied uint64) {
	if applied >= r.index {
		r.confirmed = r.answered
	}
}
