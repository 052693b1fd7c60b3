package commit

import "time"

// burstCommits is how many commits the budget saves up while the shard is idle. One row can need several commits in
// succession: one for each keyed operator in a distributed pipeline, and one for its delivery.
const burstCommits = 5

// Budget is a token bucket that gains a commit in each Interval. The zero value sets no limit.
type Budget struct {
	Interval time.Duration
	fullAt   time.Time
}

// Wait returns how long the next commit should wait.
func (b *Budget) Wait(now time.Time) time.Duration {
	return max(b.untilFull(now)-(burstCommits-1)*b.Interval, 0)
}

// Spend counts a commit. A commit that could not wait for the budget leaves no debt.
func (b *Budget) Spend(now time.Time) {
	b.fullAt = now.Add(min(b.untilFull(now)+b.Interval, burstCommits*b.Interval))
}

func (b *Budget) untilFull(now time.Time) time.Duration { return max(b.fullAt.Sub(now), 0) }
