package commit

import (
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/dataflow"
)

// epochLimits adapts epoch size and transaction timeout. An epoch that timed out would do so
// again, so its retry is smaller and gets more time. The size recovers while commits are fast.
//
// A quota must not cost such a retry, but the log reveals one only once the burst of ten seconds is used up. And a limit
// on bytes comes too late for operators that write at the barrier. So:
//
//  1. The input starts small, and is at most four times what an epoch has committed without a throttle. The first
//     throttled epoch then takes at most 40 seconds.
//  2. From then on, input and size follow the rate that the throttled epochs get.
type epochLimits struct {
	maxBytes int64 // uncommitted_max_bytes
	bytes    int64 // limit for the next epoch
	timeout  time.Duration

	input  dataflow.Input // limit for the next epoch
	repaid time.Time      // the end of the last throttle that the limits reflect; zero before the first
}

// epochCost is what an epoch has taken to commit.
type epochCost struct {
	read               dataflow.Input
	written            int64
	began, commitBegan time.Time
	throttledUntil     time.Time // the end of the producer's latest throttle
	distributed        bool
}

var (
	// firstInput has results of about 2 MB in a typical aggregate, which a quota of 50 kB/s lets through in time.
	firstInput = dataflow.Input{Rows: 8192, Bytes: 1 << 20}
	leastInput = dataflow.Input{Rows: 16, Bytes: 16 << 10}
)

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
	return epochLimits{maxBytes: most, bytes: most, input: firstInput, timeout: min(time.Minute+2*epoch, txnTimeoutMax)}
}

// stepTime returns how long operators may work in an epoch. Most of the timeout is left for the commit.
func (p *epochLimits) stepTime(epoch time.Duration) time.Duration {
	return min(epoch+p.timeout/8, p.timeout/2)
}

// timedOut adapts the limits after a timeout. written is what the log acknowledged in time.
func (p *epochLimits) timedOut(written int64, throttledUntil time.Time) {
	p.shrink(written)
	if throttledUntil.After(p.repaid) {
		p.repaid = throttledUntil
		p.input = larger(scaled(smaller(p.input, firstInput), 0.25), leastInput)
	}
	p.timeout = min(2*p.timeout, txnTimeoutMax)
}

// committed adapts the limits to an epoch that has just committed.
func (p *epochLimits) committed(e epochCost) {
	if e.throttledUntil.After(p.repaid) {
		p.followQuota(e)
		return
	}
	growth := 4.0
	if e.distributed { // its results are written an epoch later, when the input has grown once more
		growth = 2
	}
	p.input = larger(p.input, scaled(e.read, growth))
	switch took := time.Since(e.commitBegan); {
	case took > p.timeout/4:
		p.shrink(e.written)
	case took >= p.timeout/16:
	case p.repaid.IsZero():
		p.bytes = min(2*p.bytes, p.maxBytes)
	default: // a small epoch does not show that the quota is gone
		p.bytes = min(max(p.bytes, 4*e.written), p.maxBytes)
	}
}

// followQuota sizes epochs to a sixth of the timeout, at the rate of a throttled epoch. A throttle outlasts the commit,
// and its time belongs to the epoch that has caused it. The burst makes a rate seem too high, so the limits at most double.
func (p *epochLimits) followQuota(e epochCost) {
	took := max(time.Until(e.throttledUntil), 0) + min(time.Since(e.began), time.Since(p.repaid))
	written := float64(max(e.written, 1))
	most := 2 * written
	if !p.repaid.IsZero() {
		most = max(most, float64(p.bytes))
	}
	fits := min(written*float64(p.timeout/6)/float64(max(took, time.Millisecond)), most)
	p.bytes, p.repaid = min(max(int64(fits), MinEpochBytes), p.maxBytes), e.throttledUntil
	if e.read.Rows > 0 {
		p.input = larger(smaller(scaled(e.read, float64(p.bytes)/written), larger(p.input, scaled(e.read, 2))), leastInput)
	}
}

func scaled(in dataflow.Input, factor float64) dataflow.Input {
	return dataflow.Input{Rows: int64(float64(in.Rows) * factor), Bytes: int64(float64(in.Bytes) * factor)}
}

func smaller(a, b dataflow.Input) dataflow.Input {
	return dataflow.Input{Rows: min(a.Rows, b.Rows), Bytes: min(a.Bytes, b.Bytes)}
}

func larger(a, b dataflow.Input) dataflow.Input {
	return dataflow.Input{Rows: max(a.Rows, b.Rows), Bytes: max(a.Bytes, b.Bytes)}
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
