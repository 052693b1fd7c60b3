package state

import (
	"maps"
	"slices"
	"time"
)

// The checkpoint of a partition that has moved to another worker is kept for a while, since a rescale or a restart
// often brings the partition back.
const (
	sweepEvery = 30 * time.Minute
	// sweepsToWipe is the number of sweeps in a row that must find a partition without a holder.
	sweepsToWipe = 2
)

// wipeUnused is a sweep: it deletes the partitions that have long had no holder from all open stores.
func (s *Stores) wipeUnused() error {
	h, stores := s.holdUnused()
	if h == nil {
		return nil
	}
	defer s.releaseHold(h)
	for _, st := range stores {
		if err := st.wipe(h.partitions); err != nil {
			return s.reopenIfDamaged(err)
		}
	}
	return nil
}

// holdUnused counts a sweep. It returns a hold on the partitions that are due to be wiped, or nil, and the open stores.
// Sweeps do not count while the worker holds no partition at all: it may just be unable to take over, and will then
// need all its checkpoints.
func (s *Stores) holdUnused() (*hold, []*store) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Err() != nil || !slices.ContainsFunc(s.slots, func(p slot) bool { return p.holder != nil }) {
		return nil, nil
	}
	h := &hold{yield: func() {}} // the sweep releases the hold soon anyway
	for partition := range s.slots {
		if p := &s.slots[partition]; p.holder == nil && p.waiting == 0 {
			if p.unused++; p.unused == sweepsToWipe {
				p.holder, h.partitions = h, append(h.partitions, int32(partition))
			}
		}
	}
	if h.partitions == nil {
		return nil, nil
	}
	return h, slices.Collect(maps.Values(s.open))
}

func (st *store) wipe(partitions []int32) error {
	t, err := st.Task(partitions)
	if err != nil {
		return err
	}
	defer t.Release()
	for _, partition := range partitions {
		if err := t.Wipe(partition); err != nil {
			return err
		}
	}
	st.flush.want.Notify()
	return nil
}
