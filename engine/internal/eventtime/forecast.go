package eventtime

import (
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

const (
	// maxDrift is how far a watermark can run ahead of the clock, or fall behind, and still keep pace. It allows for
	// times in whole seconds.
	maxDrift = 1500 * time.Millisecond
	// pacedAfter is for how long a watermark must have kept pace before it is expected to continue.
	pacedAfter = 2 * time.Second
)

// Forecast predicts when a watermark reaches a time, if it advances as fast as the clock. It does so under live input, but
// not in a replay, or after a jump.
type Forecast struct {
	since time.Time // since when the watermark has kept pace
	from  int64     // the watermark then
	fine  bool      // it has moved by a fraction of a second since
}

// Until returns how long after now the watermark reaches due at the earliest, or 0 if that cannot be told.
func (f *Forecast) Until(due, watermark int64, now time.Time) time.Duration {
	const second = int64(time.Second / time.Microsecond)
	if watermark == columnar.MinTime || watermark == columnar.MaxTime {
		return 0
	}
	expected := Add(f.from, now.Sub(f.since).Microseconds())
	if f.since.IsZero() || watermark < Sub(expected, maxDrift.Microseconds()) || watermark > Add(expected, maxDrift.Microseconds()) {
		*f = Forecast{since: now, from: watermark}
	}
	if f.fine = f.fine || (watermark-f.from)%second != 0; !f.fine {
		watermark = Add(watermark, second) // its next step can come at any moment
	}
	if now.Sub(f.since) < pacedAfter || due <= watermark {
		return 0
	}
	return time.Duration(min(due, Add(watermark, time.Hour.Microseconds()))-watermark) * time.Microsecond
}
