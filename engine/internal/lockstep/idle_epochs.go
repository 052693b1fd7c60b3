package lockstep

import (
	"time"

	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/exchange"
)

// Shards without input would commit empty epochs for ever, each for the sake of the others. But nobody waits for a
// shard's barrier before committing its own, and a shard hears of that at once. So after an empty epoch a shard
// rests: the next stays open until the shard has something to commit or to say, or another has committed it.
//
// It still looks at its splits every epoch_max, as one process does, and a row ends the epoch as early as ever.

// rest is what a shard knows after an empty epoch.
type rest struct {
	said, heard exchange.Flags
	slack       time.Duration // see dataflow.Link.Slack
}

// moreEpochsFlags are the flags that ask for further epochs.
const moreEpochsFlags = exchange.Unfinished | exchange.Draining

// longestRest is how long shards rest at most. Watermarks that have moved meanwhile take an epoch for each keyed
// operator, so together that is less than a commit in commit.IdleEvery.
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
