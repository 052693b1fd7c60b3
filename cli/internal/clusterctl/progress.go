package clusterctl

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/text/bytesize"
)

// rateWindow is long enough to even out the pauses between partitions, and short enough to
// follow a changed throttle.
const rateWindow = 30 * time.Second

// Meter estimates when a backlog will be gone. It measures how fast the backlog shrinks rather
// than how fast bytes are copied, because producers keep adding to it. The zero value is ready.
type Meter struct {
	samples []sample // oldest first; only the first can be older than rateWindow
}

type sample struct {
	at    time.Time
	bytes int64
}

// Observe records the backlog and describes it, with the time left if it is shrinking.
func (m *Meter) Observe(now time.Time, bytes int64) string {
	m.samples = append(m.samples, sample{now, bytes})
	for len(m.samples) > 1 && now.Sub(m.samples[1].at) >= rateWindow {
		m.samples = m.samples[1:]
	}
	text := bytesize.Format(bytes) + " to copy"
	elapsed, gained := now.Sub(m.samples[0].at), m.samples[0].bytes-bytes
	if elapsed < time.Second || gained <= 0 || bytes == 0 {
		return text
	}
	rate := float64(gained) / elapsed.Seconds()
	text += " at " + bytesize.Format(int64(rate)) + "/s"
	if seconds := float64(bytes) / rate; seconds < (1000 * time.Hour).Seconds() {
		text += fmt.Sprintf(", about %v left", time.Duration(max(seconds, 1))*time.Second)
	}
	return text
}
