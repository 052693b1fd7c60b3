package group

import (
	"maps"
	"time"

	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/core"
)

// producerRetention is how long the epoch of an idle producer is remembered, as for
// every partition (producer.id.expiration.ms).
const producerRetention = 24 * time.Hour

// producer holds a transactional producer's epoch, for fencing, and its pending offsets.
type producer struct {
	epoch            int16
	coordinatorEpoch int32 // of the last marker, -1 before the first
	open             bool  // a transaction has written here and has no marker yet
	offsets          map[offsetKey]committed
	lastUsed         time.Duration
}

// addPending holds an offset until its transaction ends.
func (s *offsetStore) addPending(id int64, epoch int16, k offsetKey, o committed) {
	p := s.producer(id)
	p.epoch, p.open = max(p.epoch, epoch), true
	if _, ok := p.offsets[k]; !ok {
		s.pending[k]++
		s.pendingGroups[k.group]++
	}
	p.offsets[k] = o
}

// dropPending removes an offset from all open transactions and reports whether any had it.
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

// expireProducers drops producers that have been idle for producerRetention.
func (s *offsetStore) expireProducers() {
	maps.DeleteFunc(s.producers, func(_ int64, p *producer) bool { return !p.open && s.env.now-p.lastUsed >= producerRetention })
	s.env.timers.Set(timerKey{kind: producerTimer}, s.env.now+producerRetention/24)
}

// writeMarker appends a transaction marker and resolves the pending offsets. A retried
// marker succeeds; rejecting it left transactions hanging in KAFKA-19999. It gets a record
// only if it comes from a new coordinator, whose epoch must fence the old one. A version 2
// marker with the open transaction's epoch is a duplicate from the previous one (KIP-1228).
func (c *Core) writeMarker(in WriteMarker) {
	m := in.Marker
	p := c.offsets.producers[m.ProducerID]
	switch {
	case p != nil && (m.ProducerEpoch < p.epoch || m.CoordinatorEpoch < p.coordinatorEpoch),
		p != nil && m.ProducerEpoch == p.epoch && p.open && m.Version >= 2:
		c.env.out.Add(core.Reply{ID: in.ID, Response: coord.ErrMarkerFenced})
		return
	case p != nil && m.ProducerEpoch == p.epoch && !p.open && m.CoordinatorEpoch == p.coordinatorEpoch:
		c.env.replyAfterAll(in.ID, nil)
		return
	}
	c.env.token++
	c.env.position++
	c.env.out.Add(core.Append{Token: c.env.token, Batch: coord.EncodeMarker(c.env.wall(), m)})
	for id := range c.offsets.completeTxn(m.ProducerID, m.ProducerEpoch, m.CoordinatorEpoch, m.Commit) {
		g := c.group(id)
		g.token = c.env.token
		c.removeIfUnused(g)
	}
	c.env.replyAfterAll(in.ID, nil)
}

// completeTxn commits or drops a producer's pending offsets and returns their group IDs.
func (s *offsetStore) completeTxn(id int64, epoch int16, coordinatorEpoch int32, commit bool) map[string]bool {
	p := s.producer(id)
	p.epoch = max(p.epoch, epoch)
	p.coordinatorEpoch = max(p.coordinatorEpoch, coordinatorEpoch)
	p.open = false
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
