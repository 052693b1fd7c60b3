package lockstep

import (
	"time"

	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/exchange"
)

// Shards without input would commit empty epochs forever, each for the sake of the others. But a shard waits for another
// shard's barrier only after it has committed its own barrier, and the other shard sees that commit at once. So after an
// empty epoch a shard rests: its next epoch stays open until it has something to commit or a flag to change, or until
// another shard has committed that epoch. A resting shard still polls its splits every epoch_max, as a single process
// does, and a row ends the epoch as early as usual.

// rest is what a shard remembers after an empty epoch: the flags that it has sent (said) and received (heard).
type rest struct {
	said, heard exchange.Flags
	slack       time.Duration // see dataflow.Link.UntilResultDue
}

// moreEpochsFlags are the barrier flags that ask for further epochs, and so prevent a rest.
const moreEpochsFlags = exchange.Unfinished | exchange.Draining

// longestRest is how long shards rest at most. Watermarks that have moved meanwhile need one epoch for each keyed
// operator. The rest grows with the number of these operators, so that a shard still commits less than once in
// commit.IdleEvery on average.
func (p *Peers) longestRest() time.Duration {
	return commit.IdleEvery * time.Duration(2+len(p.Plan.Stages))
}

// MayRest reports whether the open epoch can stay open if the splits have nothing new. idle is the time since the last commit.
func (p *Peers) MayRest(c Condition, idle time.Duration) bool {
	r, heard := p.rest, p.Heard.Any
	switch {
	case r == nil || p.draining || c.Pausing || idle >= p.longestRest():
		return false
	case heard&exchange.Ticking != 0 && idle >= r.slack:
		return false
	}
	return (heard^r.heard)&^exchange.Ticking == 0 && (c.Backlogged || c.Paused) == (r.said&exchange.Throttled != 0)
}
