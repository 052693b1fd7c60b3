package keyed

import "time"

const (
	// mostRowsPerCheck bounds how long a step lasts if the user's code becomes slow.
	mostRowsPerCheck = 256
	// cheapRows is the time between two checks below which the checks are a noticeable part of the work.
	cheapRows = time.Millisecond
)

// rowChecks decides after which rows a step checks whether its epoch is full, if the Handler runs a user's code. Slow
// code needs frequent checks, but fast code would spend a twentieth of its time on them.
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
