package statestore

import (
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// compactionsAtOnce returns Pebble's range of concurrent compactions: one for every four processors, since they take
// about a quarter of the work on large state. The range is one number, because nothing polls for a change.
func compactionsAtOnce(processors int) func() (lower, upper int) {
	n := max(processors/4, 1)
	return func() (lower, upper int) { return n, n }
}

// compactions lets a database run no compaction until it is open. Pebble's Open would
// start one that is due and wait for it, which with a large state delays a restart by seconds.
type compactions struct {
	*pebble.ConcurrencyLimitScheduler
	allowed atomic.Bool
}

func newCompactions() *compactions {
	// The default scheduler looks ten times a second whether more compactions may run at once.
	return &compactions{ConcurrencyLimitScheduler: pebble.NewConcurrencyLimitSchedulerWithNoPeriodicGrantingForTest()}
}

// TrySchedule implements pebble.CompactionScheduler.
func (c *compactions) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	if !c.allowed.Load() {
		return false, nil
	}
	return c.ConcurrencyLimitScheduler.TrySchedule()
}

// allow is called once the database is open.
func (c *compactions) allow() {
	c.allowed.Store(true)
	if granted, turn := c.TrySchedule(); granted {
		turn.Done() // that passes it on to the compaction which was refused
	}
}
