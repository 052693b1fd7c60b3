package heartbeat

import (
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
)

// Clock knows whether the time of day is good enough to delete by. The zero value trusts no
// time until a Sender has had an answer. It is safe for concurrent use.
//
// The controller's verdict alone is not enough, because the clock may jump right after it. So
// Clock keeps the reading that was confirmed, and carries it forward with the monotonic clock.
type Clock struct{ confirmed atomic.Pointer[time.Time] }

// Trusted reports whether now, a recent reading of the time of day, agrees with the cluster.
func (c *Clock) Trusted(now time.Time) bool {
	at := c.confirmed.Load()
	if at == nil {
		return false
	}
	expected := at.Round(0).Add(time.Since(*at)) // Round(0) drops the monotonic reading
	return now.Sub(expected).Abs() <= meta.MaxClockOffset
}

func (c *Clock) judge(reading time.Time, trusted bool) {
	if trusted {
		c.confirmed.Store(&reading)
	} else {
		c.confirmed.Store(nil)
	}
}
