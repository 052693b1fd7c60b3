package engine

import (
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// Which results of an operator have left is not the same question as how far its watermark
// is: of two versions with different windows, one has closed what the other has open. So
// epochs record it as the event time of the first row that would still be taken.

// written is up to which event time the results of an operator have left at a watermark; was
// is the same at an earlier one.
func emittedUntil(t *operators.Timing, watermark, was int64) int64 {
	open := func(at int64) bool { return addTime(t.FirstEnd(at), t.Lateness) > watermark }
	if was != columnar.MinTime && open(was) {
		return was
	}
	high := subtractTime(watermark, t.Lateness) // is open: a result ends behind its rows
	low := high
	for step := int64(1); low != columnar.MinTime && open(low); step *= 2 {
		high, low = low, subtractTime(low, step)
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

// holdBack is the highest watermark at which an operator lets no result go that has rows from
// there on.
func holdBack(t *operators.Timing, written int64) int64 {
	return subtractTime(addTime(t.FirstEnd(written), t.Lateness), 1)
}

// recordWritten updates p.written after a barrier.
func (c *committedEpoch) recordEmitted(acks *barrierAcks) map[string]int64 {
	for n, watermark := range acks.watermarks {
		if n.Op.Timing == nil || watermark == columnar.MinTime || watermark == columnar.MaxTime {
			continue // nothing has left, or what has is provisional
		}
		as := c.stableName(n)
		was, known := c.emitted[as]
		if !known {
			was = columnar.MinTime
		}
		c.emitted[as] = emittedUntil(n.Op.Timing, watermark, was)
	}
	return c.emitted
}

// loadWritten takes over what the last epoch has recorded of operators that are still there.
func (c *committedEpoch) loadEmitted(log *splitsLog) {
	c.emitted = map[string]int64{}
	owners := c.names.owners(dsl.Operator)
	for as, at := range log.epoch.Emitted {
		if owners[as] != "" {
			c.emitted[as] = at
		}
	}
}
