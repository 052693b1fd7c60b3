package committed

import (
	"github.com/millrace/millrace/engine/internal/eventtime"
)

// clocksKey is that of the side record with the clocks of silent sources. Their watermarks stand still until a result
// is due, so a pipeline that restarts every hour would otherwise never close the window of a day.
const clocksKey = "clocks"

// Clocks returns the clocks for which a result waits, by the names of their sources.
func (c *Epoch) Clocks() (clocks map[string]eventtime.Clock) {
	c.sideRecord(clocksKey, &clocks)
	return clocks
}

// AddClocks records what Clocks returns. Shard 0 does so for all.
func (o *Outcome) AddClocks(clocks map[string]eventtime.Clock) {
	switch {
	case o.last.shard != 0:
	case len(clocks) == 0:
		o.setSideRecord(clocksKey, nil)
	default:
		o.setSideRecord(clocksKey, clocks)
	}
}
