package eventtime

import (
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

// Closed is the watermark of a file that is not open. A task that reads many files in turn has one Split, and a Closed for
// each file. There can be a hundred thousand, so a Closed is small.
type Closed struct {
	watermarkState
	quietSince time.Time
	fast       fastRows
}

// NewClosed returns a file that continues from a committed watermark, and has had no rows for some time.
func NewClosed(committed int64, quiet time.Duration, now time.Time) Closed {
	return Closed{watermarkState: watermarkState{watermark: fromCommitted(committed), reason: Restored}, quietSince: now.Add(-quiet)}
}

// Open makes the split continue with a file.
func (s *Split) Open(c Closed, now time.Time) {
	s.watermarkState = c.watermarkState
	s.idleness = idleness{idleAfter: s.idleAfter, quiet: c.Quiet(now)}
	s.maxEvent, s.fast = columnar.MinTime, c.fast
}

// Save returns the state of the open file.
func (s *Split) Save(now time.Time) Closed {
	return Closed{s.watermarkState, now.Add(-s.quiet), s.fast}
}

// ArrivalTarget returns the time of arrival that the split has reached, which its closed files follow.
func (s *Split) ArrivalTarget() Target { return Target{s.watermark, Arrival} }

// IsClosedIdle reports whether one of the split's closed files has been quiet for event_time.idle.
func (s *Split) IsClosedIdle(c *Closed, now time.Time) bool {
	return s.idleAfter > 0 && c.Quiet(now) >= s.idleAfter
}

// Follow moves the watermark to a target, if that is higher.
func (c *Closed) Follow(to Target) { c.raise(to) }

// End is Split.End for a closed file.
func (c *Closed) End(committed int64) { c.raise(Target{committed, EndOfBackfill}) }

// Quiet returns for how long the file has had no rows.
func (c *Closed) Quiet(now time.Time) time.Duration { return now.Sub(c.quietSince) }

// Wake makes the file's quiet time begin again.
func (c *Closed) Wake(now time.Time) { c.quietSince = now }
