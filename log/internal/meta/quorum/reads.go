package quorum

import (
	"encoding/binary"

	"go.etcd.io/raft/v3"

	"github.com/millrace/millrace/log/internal/meta"
)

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
		m.askLeader()
	}
}

// Confirmed returns the highest ticket for which the image has all that was committed before
// its Confirm.
func (m *Member) Confirmed() uint64 { return m.reads.confirmed }

// askLeader sends the open request, if any. The incarnation keeps answers to an earlier process out.
func (m *Member) askLeader() {
	if r := m.reads; r.wanted > r.answered && m.raw.BasicStatus().Lead != raft.None {
		m.raw.ReadIndex(binary.BigEndian.AppendUint64(m.opts.Incarnation[:], r.wanted))
	}
}

// takeAnswers takes raft's answers, after the entries of the same Ready were applied.
func (m *Member) takeAnswers(answers []raft.ReadState) {
	r := &m.reads
	r.settle(m.image.Index())
	for _, a := range answers {
		// While one answer waits, later ones are dropped, or a lagging member might chase them forever.
		if c := a.RequestCtx; len(c) == len(meta.ID{})+8 && meta.ID(c) == m.opts.Incarnation && r.answered == r.confirmed {
			r.answered, r.index = max(r.answered, binary.BigEndian.Uint64(c[len(meta.ID{}):])), a.Index
			r.settle(m.image.Index())
		}
	}
}

func (r *reads) settle(applied uint64) {
	if applied >= r.index {
		r.confirmed = r.answered
	}
}
