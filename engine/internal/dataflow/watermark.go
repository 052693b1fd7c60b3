package dataflow

import (
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// splitClock generates the watermark of one split: the highest event time seen, minus
// out_of_order. It never decreases, and it sees rows before any filter does.
//
// An idle split would hold every window open. If it left the minimum, its next rows could be
// accepted for windows that have closed. Instead its watermark follows the other splits (see
// splitProgress.idleTarget). Epochs commit that advance with the position, so a retry after a crash
// starts from the same watermark.
type splitClock struct {
	outOfOrder int64 // the source's setting, in microseconds
	disorder   int64 // how far the watermark trails the rows: outOfOrder, unless the split follows another pipeline
	idle       time.Duration

	watermark int64 // MinTime until the first row
	maxEvent  int64 // the highest event time of its rows, apart from ahead
	ahead     aheadRows
	hold      *writerHold // nil unless another pipeline may write the split

	atEndSince time.Time     // zero while there is something to read
	quiet      time.Duration // how long it was known to have no rows, also by earlier executions
	isIdle     bool
	sampled    time.Time // when follow took the target; zero if the split was not idle since
	target     int64
}

func newSplitClock(outOfOrder, idle time.Duration, watermark int64) *splitClock {
	return &splitClock{outOfOrder: outOfOrder.Microseconds(), disorder: outOfOrder.Microseconds(), idle: idle, watermark: watermark, maxEvent: columnar.MinTime}
}

// newClockOf returns the clock of a source's split. A table's watermark has rules of its own; see tableSplit.
func newClockOf(p *plan.Plan, n *dsl.Node, watermark int64) *splitClock {
	if n.EventTime == nil || p.Tables[n] {
		return newSplitClock(0, 0, watermark)
	}
	return newSplitClock(n.EventTime.OutOfOrder, n.EventTime.Idle, watermark)
}

// restart makes it the clock of another split.
func (c *splitClock) restart(watermark int64, quiet time.Duration) {
	*c = splitClock{outOfOrder: c.outOfOrder, disorder: c.outOfOrder, idle: c.idle, watermark: watermark, maxEvent: columnar.MinTime, quiet: quiet}
}

// observe advances over eventTimes in order, and stores the watermark preceding each in before.
func (c *splitClock) observe(eventTimes, before []int64) {
	w, top := c.watermark, columnar.MinTime
	for i, t := range eventTimes {
		before[i] = w
		if t > top {
			top = t
			if m := eventtime.Sub(t, c.disorder); m > w {
				w = m
			}
		}
	}
	c.watermark, c.maxEvent = w, max(c.maxEvent, top)
	if len(eventTimes) > 0 {
		c.wake()
	}
}

// maxEventTime returns the highest event time of its rows, or that the watermark implies, or MinTime.
func (c *splitClock) maxEventTime() int64 {
	if c.watermark == columnar.MinTime || c.held() {
		return c.maxEvent
	}
	return eventtime.Add(c.watermark, c.disorder)
}

// newestRow returns the highest event time of its rows, fast clocks included, or MinTime.
func (c *splitClock) newestRow() int64 { return max(c.maxEvent, c.ahead.highest()) }

// tick records whether the last read caught up.
func (c *splitClock) tick(now time.Time, atEnd bool) {
	if !atEnd {
		if !c.atEndSince.IsZero() { // a new reader may still be connecting
			c.wake()
		}
		return
	}
	if c.atEndSince.IsZero() {
		c.atEndSince = now.Add(-c.quiet)
	}
	c.quiet = now.Sub(c.atEndSince)
	c.isIdle = c.idle > 0 && c.quiet >= c.idle
}

func (c *splitClock) wake() {
	c.atEndSince = time.Time{}
	c.quiet = 0
	c.sampled = time.Time{}
	c.isIdle = false
}

// skip leaves out the time since the split was paused: nobody has looked for its rows meanwhile.
func (c *splitClock) skip(paused time.Time) {
	if !c.atEndSince.IsZero() {
		c.atEndSince = c.atEndSince.Add(time.Since(paused))
	}
}

// idleStep is the minimum interval between advances of an idle split: each costs a commit.
const idleStep = 500 * time.Millisecond

// follow returns, once a step, the target of one step ago, and otherwise MinTime. When a producer writes old rows
// to all partitions at once, that delay keeps the first to arrive from making the others late.
func (c *splitClock) follow(now time.Time, target func() int64) int64 {
	earlier := columnar.MinTime
	if !c.sampled.IsZero() {
		if now.Sub(c.sampled) < idleStep {
			return earlier
		}
		earlier = c.target
	}
	c.sampled, c.target = now, target()
	return earlier
}

// followAtOnce advances an idle split to a target that is delayed already. All splits take their steps together, since results
// wait for the last one.
func (c *splitClock) followAtOnce(now time.Time, target func() int64) {
	if step := now.Truncate(idleStep); !step.Equal(c.sampled) {
		c.sampled = step
		c.raise(target())
	}
}

// raise moves the watermark to t if that is later.
func (c *splitClock) raise(t int64) { c.watermark = max(c.watermark, t) }

// minWatermark tracks a task's input watermark: the minimum over its senders.
type minWatermark struct {
	each []int64
	min  int64
}

func newMinWatermark(senders int) *minWatermark {
	return &minWatermark{each: slices.Repeat([]int64{columnar.MinTime}, senders), min: columnar.MinTime}
}

// set records a sender's watermark and reports whether the minimum rose.
func (m *minWatermark) set(sender int, t int64) bool {
	if t <= m.each[sender] {
		return false
	}
	was := m.each[sender]
	m.each[sender] = t
	if was > m.min {
		return false
	}
	least := slices.Min(m.each)
	rose := least > m.min
	m.min = least
	return rose
}

// raise records that all senders have reached t.
func (m *minWatermark) raise(t int64) {
	for i, w := range m.each {
		m.each[i] = max(w, t)
	}
	m.min = max(m.min, t)
}
