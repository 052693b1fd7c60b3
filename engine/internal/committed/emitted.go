package committed

import (
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// A watermark does not determine which results were emitted once a new pipeline version changes
// the windows. So epochs record the earliest event time that each operator still accepts.

// emittedUntil returns that time for a watermark. was is its result for an earlier watermark.
func emittedUntil(t *operators.Timing, watermark, was int64) int64 {
	open := func(at int64) bool { return eventtime.Add(t.FirstEnd(at), t.Lateness) > watermark }
	if was != columnar.MinTime && open(was) {
		return was
	}
	high := eventtime.Sub(watermark, t.Lateness) // open, because a window ends after its rows
	low := high
	for step := int64(1); low != columnar.MinTime && open(low); step *= 2 {
		high, low = low, eventtime.Sub(low, step)
	}
	for high-low > 1 {
		if middle := low + (high-low)/2; open(middle) {
			high = middle
		} else {
			low = middle
		}
	}
	return high
}

// HoldBack returns the highest watermark that emits no result with rows at or after written.
func HoldBack(t *operators.Timing, written int64) int64 {
	return eventtime.Sub(eventtime.Add(t.FirstEnd(written), t.Lateness), 1)
}

// EmittedBy returns the earliest event time that a keyed operator still accepts, if it is known.
func (c *Epoch) EmittedBy(n *dsl.Node) (at int64, known bool) {
	at, known = c.emitted[c.StableName(n)]
	return at, known
}

// recordEmitted updates and returns c.emitted after a barrier.
func (c *Epoch) recordEmitted(watermarks map[*dsl.Node]int64) map[string]int64 {
	for n, watermark := range watermarks {
		if n.Op.Timing == nil || watermark == columnar.MinTime || watermark == columnar.MaxTime {
			continue // nothing was emitted, or only provisional results
		}
		as := c.StableName(n)
		was, known := c.emitted[as]
		if !known {
			was = columnar.MinTime
		}
		c.emitted[as] = emittedUntil(n.Op.Timing, watermark, was)
	}
	return c.emitted
}

// loadEmitted restores c.emitted for the operators that still exist.
func (c *Epoch) loadEmitted(log *Recorded) {
	c.emitted = map[string]int64{}
	owners := c.Names.Owners(dsl.Operator)
	for as, at := range log.Epoch.Emitted {
		if owners[as] != "" {
			c.emitted[as] = at
		}
	}
}
