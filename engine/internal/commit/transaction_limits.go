package commit

import (
	"slices"
	"time"
)

// epochLimits adapts epoch size and transaction timeout. An epoch that timed out would do so
// again, so its retry is smaller and gets more time. The size recovers while commits are fast.
type epochLimits struct {
	maxBytes int64 // uncommitted_max_bytes
	bytes    int64 // limit for the next epoch
	timeout  time.Duration
}

const (
	// MinEpochBytes is small enough for any log to write within the timeout.
	MinEpochBytes = 64 << 10
	// txnTimeoutMax is the most that Kafka allows by default (transaction.max.timeout.ms).
	txnTimeoutMax = 15 * time.Minute
)

// IdleEvery is how often a shard commits watermarks that have moved without any effect.
const IdleEvery = time.Minute

// newEpochLimits sets the timeout to twice the epoch duration plus a minute for the commit. A longer timeout would keep
// consumers and a standby waiting for a dead worker's transaction.
func newEpochLimits(epoch time.Duration, most int64) epochLimits {
	return epochLimits{maxBytes: most, bytes: most, timeout: min(time.Minute+2*epoch, txnTimeoutMax)}
}

// stepTime returns how long operators may work in an epoch. Most of the timeout is left for the commit.
func (p *epochLimits) stepTime(epoch time.Duration) time.Duration {
	return min(epoch+p.timeout/8, p.timeout/2)
}

// timedOut adapts the limits after a timeout. written is what the log acknowledged in time.
func (p *epochLimits) timedOut(written int64) {
	p.shrink(written)
	p.timeout = min(2*p.timeout, txnTimeoutMax)
}

// committed adapts the size limit to the duration of a commit.
func (p *epochLimits) committed(written int64, took time.Duration) {
	switch {
	case took > p.timeout/4:
		p.shrink(written)
	case took < p.timeout/16:
		p.bytes = min(2*p.bytes, p.maxBytes)
	}
}

func (p *epochLimits) shrink(written int64) { p.bytes = min(p.bytes, max(written/2, MinEpochBytes)) }

// commitTimes remembers how long the last commits took.
type commitTimes struct {
	last [15]time.Duration
	n    int
}

func (c *commitTimes) add(d time.Duration) {
	c.last[c.n%len(c.last)] = d
	c.n++
}

// median returns 0 before the first commit.
func (c *commitTimes) median() time.Duration {
	n := min(c.n, len(c.last))
	if n == 0 {
		return 0
	}
	sorted := c.last
	slices.Sort(sorted[:n])
	return sorted[n/2]
}

// shortestEpoch returns how long an epoch must last before it may end because its input has caught up. That is at least
// epoch_min, and at least the median time of a commit, so that a slow log or sink gets fewer commits. Tasks pause during
// a commit. If they need that time, they fall behind, and the next epoch lasts until they have caught up.
func (c *commitTimes) shortestEpoch(epochMin time.Duration) time.Duration {
	return max(epochMin, time.Millisecond, c.median())
}

// EpochMemory limits an epoch to half of the state's free memory. An epoch's undo lists, and the committed windows that
// it closes, are freed only when the epoch ends. Only then can rows be evicted.
type EpochMemory struct {
	least int64 // the fewest bytes that have been in use during the epoch
	seen  bool
}

// epochMemoryMin is what an epoch may always take, so that it is worth its commit.
const epochMemoryMin = 1 << 20

// Full reports whether the epoch has taken its share, given the state's present memory.
func (m *EpochMemory) Full(used, limit int64) bool {
	if !m.seen || used < m.least { // the tasks free the last epoch's memory after this epoch has begun
		m.least, m.seen = used, true
	}
	return used-m.least > max((limit-m.least)/2, limit/16, epochMemoryMin)
}
