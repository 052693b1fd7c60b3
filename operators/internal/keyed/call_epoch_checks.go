package keyed

import "time"

const (
	// mostRowsPerCheck bounds how long a step lasts if the code turns slow.
	mostRowsPerCheck = 256
	// cheapRows is the time between two checks below which they are a noticeable part of the work.
	cheapRows = time.Millisecond
)

// rowChecks decides after which rows of a program's operator a step asks whether its epoch is full. Slow code needs
// that often, and cheap code would spend a twentieth of its time on it.
type rowChecks struct {
	left int // rows until the next check
	last time.Time
}

// due counts a row, and reports whether a check follows it.
func (c *rowChecks) due() bool {
	c.left--
	if c.left > 0 {
		return false
	}
	now := time.Now()
	c.left = timersPerCheck
	if now.Sub(c.last) < cheapRows {
		c.left = mostRowsPerCheck
	}
	c.last = now
	return true
}
