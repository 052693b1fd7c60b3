package committed

import (
	"github.com/millrace/millrace/engine/internal/eventtime"
)

// clocksKey names the side record with the clocks of silent sources, which are sources without an active split. The
// watermark of a silent source stands still until a result is due. Without this record, a pipeline that restarts every
// hour would never close a window of one day.
const clocksKey = "clocks"

// Clocks returns the committed clocks of the silent sources for which a result waits, by source name.
func (ps *Positions) Clocks() (clocks map[string]eventtime.Clock) {
	ps.side.read(clocksKey, &clocks)
	return clocks
}

// AddClocks records the clocks that Positions.Clocks returns. Only shard 0 records them, on behalf of all shards.
func (o *Outcome) AddClocks(clocks map[string]eventtime.Clock) {
	switch {
	case o.last.shard != 0:
	case len(clocks) == 0:
		o.setSideRecord(clocksKey, nil)
	default:
		o.setSideRecord(clocksKey, clocks)
	}
}
