package state

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/statestore"
)

// hold is the right to have tasks for some state partitions.
type hold struct {
	partitions []int32
	names      []string // the stable names of the stores that the holder uses; nil means all
	// yield asks the holder to release the hold, now or soon. It is nil for a running shard, which others must wait
	// for. It may be called several times, from any goroutine. Guarded by Stores.mu.
	yield func()
}

// slot is what the stores know of a state partition.
type slot struct {
	holder  *hold
	waiting int // how many shards are waiting for the partition
	unused  int // how many sweeps have passed since the partition had a holder; see wipeUnused
}

// acquireHold waits until h can get all of its partitions at once. If the stores are broken, or belong to a changelog
// with another identity, it waits for all holders and closes the stores first.
func (s *Stores) acquireHold(ctx context.Context, h *hold, identity statestore.Identity) error {
	if h.yield == nil {
		s.change(h, func(p *slot) { p.waiting++ })
		defer s.change(h, func(p *slot) { p.waiting-- })
	}
	for {
		yields, changed, err := s.tryAcquireHold(h, identity)
		if changed == nil {
			return err
		}
		for _, yield := range yields {
			yield()
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// tryAcquireHold gives h its partitions if they are free. Otherwise it returns a channel to wait on, and the yield
// functions of the holders that are in the way.
func (s *Stores) tryAcquireHold(h *hold, identity statestore.Identity) (yields []func(), changed <-chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, st := range s.open {
		if st.identity != identity {
			s.setBroken(fmt.Errorf("state directory %s: %w: the changelog has been replaced", s.options.Dir, statestore.ErrIdentity))
		}
	}
	broken := s.Err() != nil
	for partition, p := range s.slots {
		if p.holder != nil && (broken || slices.Contains(h.partitions, int32(partition))) {
			changed = s.changed
			if p.holder.yield != nil {
				yields = append(yields, p.holder.yield)
			}
		}
	}
	if changed != nil {
		return yields, changed, nil
	}
	if broken {
		if err := s.closeAll(); err != nil {
			return nil, nil, err
		}
	}
	s.changeLocked(h, func(p *slot) { p.holder, p.unused = h, 0 })
	return nil, nil, nil
}

// classifyPartitions returns the partitions that are free for the follower, the partitions that a shard is running, and
// a channel that is closed when either may have changed.
func (s *Stores) classifyPartitions(partitions []int32) (free, running []int32, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, partition := range partitions {
		switch p := s.slots[partition]; {
		case p.holder != nil && p.holder.yield == nil:
			running = append(running, partition)
		case p.waiting == 0:
			free = append(free, partition)
		}
	}
	return free, running, s.changed
}

// releaseHold ends a hold, whose tasks must have been released.
func (s *Stores) releaseHold(h *hold) { s.change(h, func(p *slot) { p.holder = nil }) }

// setYield sets h.yield.
func (s *Stores) setYield(h *hold, yield func()) { s.change(h, func(*slot) { h.yield = yield }) }

// change calls do on the slot of each of a hold's partitions, and wakes all waiting goroutines.
func (s *Stores) change(h *hold, do func(*slot)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changeLocked(h, do)
}

func (s *Stores) changeLocked(h *hold, do func(*slot)) {
	for _, partition := range h.partitions {
		do(&s.slots[partition])
	}
	close(s.changed)
	s.changed = make(chan struct{})
}
