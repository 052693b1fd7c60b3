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
	names      []string // of the stores that it uses; nil means all
	// yield makes the holder let go, now or soon. It is nil for a shard that runs, which others wait for. It may be
	// called several times, from any goroutine. Guarded by Stores.mu.
	yield func()
}

// slot is what the stores know of a state partition.
type slot struct {
	holder  *hold
	waiting int // shards that wait for it
	unused  int // sweeps since it last had a holder
}

// acquireHold waits until h has all of its partitions at once, in stores that are intact and have the identity.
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

// tryAcquireHold takes h, or returns a channel to wait for and the functions that make its rivals yield.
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

// classifyPartitions returns the partitions that the follower can have, those that a shard runs, and a channel that closes
// when that may have changed.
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

// change changes the slots of a hold's partitions, and wakes those who wait.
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
