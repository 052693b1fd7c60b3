package outbox

import (
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
)

// A rejected row that stops the run stays in its open delivery, and a correction of that row at the source would wait
// behind it forever. So the next run postpones the failure, once for each partition of an Extendable sink:
//
//  1. The partition sends nothing until the pipeline has caught up. Nothing waits for its rows meanwhile, so a
//     refresh of the sink's table can add further rows.
//  2. An epoch extends the delivery by all rows that can be delivered. The delivery gets a new nonce, and counts as resent,
//     since a replaced worker may still succeed with the shorter delivery.
//  3. If there are no such rows, or the target rejects a row again, the run stops.

// catchUpLimit is the longest time of step 1 for a sink that does not take whole transactions. The sink's sources may be
// in other shards, or never report that they have caught up.
const catchUpLimit = time.Minute

// SetCaughtUp records which sinks have caught up. Call it after SetWhole. has reports whether a sink has, including the
// open epoch, the results of all input that its sources had when the run began.
func (s *Set) SetCaughtUp(has func(sink *dsl.Node) bool) {
	for _, b := range s.boxes {
		switch {
		case b.resumedAt.IsZero() || b.caughtUp:
		case b.limits.whole:
			b.caughtUp = b.whole && has(b.node)
		default:
			b.caughtUp = has(b.node) || time.Since(b.resumedAt) >= catchUpLimit
		}
	}
}

// CatchingUp reports whether a partition is in step 1, which only an epoch can end.
func (s *Set) CatchingUp() bool {
	return s.any(func(b *box) bool { return slices.ContainsFunc(b.partitions, (*partition).catchesUp) })
}

// SetEnded records that the sinks have all results of bounded input.
func (s *Set) SetEnded() {
	for _, b := range s.boxes {
		b.caughtUp = true
	}
}

// extends reports whether step 2 is due. It is also due once the outbox is full, since that pauses the sources, and they
// would never catch up.
func (b *box) extends() bool { return b.caughtUp || b.full() }

// postpone reports whether the failure of a delivery with rejected rows waits for step 2. The partition's goroutine
// calls it.
func (p *partition) postpone(rejected []rejectedRows) bool {
	b := p.box
	if len(rejected) == 0 || b.resumedAt.IsZero() || p.postponedOnce {
		return false
	}
	p.postponedOnce = true
	b.set.Logger.Warn("a sink's target rejects a row; catching up first, since a later change may replace it",
		"sink", b.node.Name, "error", b.set.Plan.Graph.Hide(rejected[0].causes[0].Error()))
	return true
}

// catchesUp reports whether the partition is in step 1.
func (p *partition) catchesUp() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.postponed() && !p.box.extends()
}

// postponed reports whether the failure of the open delivery is postponed. The caller holds p.mu.
func (p *partition) postponed() bool { return p.done != nil && p.done.postponed }

// endPostponement is called after step 2 has committed. If the delivery was extended, it is sent again. Otherwise its
// rejected rows now stop the run. The caller holds p.mu.
func (p *partition) endPostponement(extended bool) {
	if b := p.box; !b.caughtUp {
		b.set.Logger.Warn("a sink cannot catch up within its max_backlog; if the rejected row was corrected later, raise that", "sink", b.node.Name)
	}
	if extended {
		p.done = nil
	} else {
		p.done = &completion{rejected: p.done.rejected}
	}
	p.changed.Notify()
}
