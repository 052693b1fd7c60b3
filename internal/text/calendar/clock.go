package calendar

import (
	"math"
	"time"
)

// Clock converts between instants and wall time in a zone. It caches the last interval between
// two zone transitions, so most calls cost one comparison. It is not safe for concurrent use;
// a copy is independent.
type Clock struct {
	zone   *time.Location
	from   int64  // the interval's first instant
	length uint64 // from + length is the first instant after it
	offset int64  // from UTC
}

const (
	// farthest is how far from 1970 clocks are changed; beyond, they read UTC, and no
	// reading overflows.
	farthest = math.MaxInt64 / 4 * 3
	// maxOffset is more than any clock has ever been ahead of UTC or behind it.
	maxOffset = 16 * Hour
)

// NewClock makes a clock of a zone; nil is UTC.
func NewClock(zone *time.Location) Clock { return Clock{zone: zone} }

// Read returns the wall time of an instant.
func (c *Clock) Read(t int64) int64 {
	if uint64(t)-uint64(c.from) >= c.length {
		c.find(t)
	}
	return t + c.offset
}

// find moves to the interval of t.
func (c *Clock) find(t int64) {
	from, end := int64(-farthest), int64(farthest)
	switch {
	case t < from:
		c.from = math.MinInt64
		c.length = uint64(from) - 1<<63
		c.offset = 0
		return
	case t >= end:
		c.from = end
		c.length = math.MaxInt64 - uint64(end) + 1
		c.offset = 0
		return
	case c.zone == nil:
		c.zone = time.UTC
	}
	at := time.UnixMicro(t).In(c.zone)
	start, next := at.ZoneBounds()
	if !start.IsZero() {
		from = max(from, start.UnixMicro())
	}
	if !next.IsZero() {
		end = min(end, next.UnixMicro())
	}
	if end <= t { // ZoneBounds ends leap years a day early
		end += Day
	}
	_, seconds := at.Zone()
	c.from = from
	c.length = uint64(end) - uint64(from)
	c.offset = int64(seconds) * Second
}

// HasOffset reports whether a Go layout includes the UTC offset.
func HasOffset(layout string) bool {
	a, b := time.Date(2001, 2, 3, 4, 5, 6, 0, time.UTC), time.Date(2001, 2, 3, 4, 5, 6, 0, time.FixedZone("", 3600))
	return a.Format(layout) != b.Format(layout)
}

// Reach returns the first instant whose wall time is at least wall: the earlier one in an
// overlap, the end of a gap. It is monotonic in wall.
func (c *Clock) Reach(wall int64) int64 { return max(c.locate(wall), c.from) }

// Instant returns the instant that a text without a zone means: the earlier one in an overlap;
// in a gap, wall plus the gap's length.
func (c *Clock) Instant(wall int64) int64 {
	t := c.locate(wall)
	if t >= c.from {
		return t
	}
	before := *c
	before.find(c.from - 1)
	return wall - before.offset
}

// locate moves to the first interval that does not end before the clock reads wall, and
// converts wall by its offset. The result is in front of the interval if wall is skipped
// at its beginning.
func (c *Clock) locate(wall int64) int64 {
	t := wall - c.offset
	// Long enough after a transition, no earlier interval has this wall time.
	if since := uint64(t) - uint64(c.from); since < c.length && since >= 2*uint64(maxOffset) {
		return t
	}
	if wall < -farthest || wall >= farthest {
		c.find(wall)
		return wall
	}
	c.Read(wall - maxOffset)
	for wall-c.offset >= c.from+int64(c.length) {
		c.find(c.from + int64(c.length))
	}
	return wall - c.offset
}
