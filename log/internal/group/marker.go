package group

import (
	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/core"
)

// writeMarker appends the end of a transaction and decides its offsets. A marker that
// was written before (the coordinator did not hear of it, or has been replaced) is a
// success without a record: KAFKA-19999 left transactions hanging for ever over that.
// One of version 2 whose epoch the open transaction has already belongs to the
// transaction before and comes twice (KIP-1228).
func (c *Core) writeMarker(in WriteMarker) {
	m := in.Marker
	p := c.offsets.producers[m.ProducerID]
	switch {
	case p != nil && (m.ProducerEpoch < p.epoch || m.CoordinatorEpoch < p.coordinatorEpoch),
		p != nil && m.ProducerEpoch == p.epoch && p.open && m.Version >= 2:
		c.env.out.Add(core.Reply{ID: in.ID, Response: coord.ErrMarkerFenced})
		return
	case p != nil && m.ProducerEpoch == p.epoch && !p.open:
		c.env.replyAfterAll(in.ID, nil)
		return
	}
	c.env.token++
	c.env.position++
	c.env.out.Add(core.Append{Token: c.env.token, Batch: coord.EncodeMarker(c.env.wall(), m)})
	for id := range c.offsets.decide(m.ProducerID, m.ProducerEpoch, m.CoordinatorEpoch, m.Commit) {
		g := c.group(id)
		g.token = c.env.token
		c.tidy(g)
	}
	c.env.replyAfterAll(in.ID, nil)
}

// decide ends a producer's transaction: its offsets become visible or are dropped. It
// returns the groups concerned, in no order.
func (s *offsetStore) decide(id int64, epoch int16, coordinatorEpoch int32, commit bool) map[string]bool {
	p := s.producer(id)
	p.epoch, p.coordinatorEpoch, p.open = max(p.epoch, epoch), max(p.coordinatorEpoch, coordinatorEpoch), false
	changed := map[string]bool{}
	for k, o := range p.offsets {
		s.unpend(k)
		if commit {
			s.store(k, o)
		}
		changed[k.group] = true
	}
	clear(p.offsets)
	return changed
}
