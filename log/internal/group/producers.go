package group

import "time"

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
			s.unpend(k)
		}
	}
	return true
}

func (s *offsetStore) unpend(k offsetKey) {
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

// forgetProducers drops the epochs of producers that have been idle for long.
func (s *offsetStore) forgetProducers() {
	for id, p := range s.producers {
		if !p.open && s.env.now-p.lastUsed >= producerRetention {
			delete(s.producers, id)
		}
	}
	s.env.timers.Set(timerKey{kind: producerTimer}, s.env.now+producerRetention/24)
}
