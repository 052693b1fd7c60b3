package group

import (
	"time"

	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/core"
)

// producerRetention is how long the epoch of an idle producer is remembered, as for
// every partition (producer.id.expiration.ms).
const producerRetention = 24 * time.Hour

// producer is what the partition knows of a transactional producer: its epoch, so
// that an older one cannot commit, and what its open transaction has committed.
type producer struct {
	epoch            int16
	coordinatorEpoch int32 // of the last marker, -1 before the first
	open             bool  // a transaction has written here and is not decided
	offsets          map[offsetKey]committed
	lastUsed         time.Duration
}

// addPending keeps an offset until its transaction is decided.
func (s *offsetStore) addPending(id int64, epoch int16, k offsetKey, o committed) {
	p := s.producer(id)
	p.epoch, p.open = max(p.epoch, epoch), true
	if _, ok := p.offsets[k]; !ok {
		s.pending[k]++
		s.pendingGroups[k.group]++
	}
	p.offsets[k] = o
}

// dropPending takes an offset out of every open transaction and reports whether there
// was one.
func (s *offsetStore) dropPending(k offsetKey) bool {
	if s.pending[k] == 0 {
		return false
	}
	for _, p := range s.producers {
		if _, ok := p.offsets[k]; ok {
			delete(p.offsets, k)
			s.uncountPending(k)
		}
	}
	return true
}

func (s *offsetStore) uncountPending(k offsetKey) {
	decrement(s.pending, k)
	decrement(s.pendingGroups, k.group)
}

func decrement[K comparable](m map[K]int, k K) {
	if m[k]--; m[k] <= 0 {
		delete(m, k)
	}
}

func (s *offsetStore) producer(id int64) *producer {
	p := s.producers[id]
	if p == nil {
		p = &producer{epoch: -1, coordinatorEpoch: -1, offsets: map[offsetKey]committed{}}
		s.producers[id] = p
	}
	p.lastUsed = s.env.now
	return p
}

// expireProducers drops the epochs of producers that have been idle for long.
func (s *offsetStore) expireProducers() {
	for id, p := range s.producers {
		if !p.open && s.env.now-p.lastUsed >= producerRetention {
			delete(s.producers, id)
		}
	}
	s.env.timers.Set(timerKey{kind: producerTimer}, s.env.now+producerRetention/24)
}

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
	c.env.out.Add(core.Append{Token: c.env.token, Batch: coord.EncodeMarker(c.env.wallClock(), m)})
	for id := range c.offsets.completeTxn(m.ProducerID, m.ProducerEpoch, m.CoordinatorEpoch, m.Commit) {
		g := c.group(id)
		g.token = c.env.token
		c.removeIfUnused(g)
	}
	c.env.replyAfterAll(in.ID, nil)
}

// completeTxn ends a producer's transaction: its offsets become visible or are dropped. It
// returns the groups concerned, in no order.
func (s *offsetStore) completeTxn(id int64, epoch int16, coordinatorEpoch int32, commit bool) map[string]bool {
	p := s.producer(id)
	p.epoch, p.coordinatorEpoch, p.open = max(p.epoch, epoch), max(p.coordinatorEpoch, coordinatorEpoch), false
	changed := map[string]bool{}
	for k, o := range p.offsets {
		s.uncountPending(k)
		if commit {
			s.store(k, o)
		}
		changed[k.group] = true
	}
	clear(p.offsets)
	return changed
}
