package eventtime

import (
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

// silenceClock is the event time of a group while none of its splits is active. It starts at the group's highest
// watermark, and runs as fast as the machine's clock.
//
// The clock alone moves no watermark. An operator's task reads it with ClockAt, searches its state for the last result
// that the clock has passed, and asks for exactly that watermark with Request. So an outage costs only the rows of
// the results that were open when it began.
type silenceClock struct {
	since time.Time // when it started; zero while it stands
	base  int64     // its time then

	last  Clock // its last reading, also of an earlier execution or run
	known bool  // last is set, and no row has followed
}

// Clock is a reading of a silence clock, as epochs commit it.
type Clock struct {
	Time int64 `json:"time"`
	// The clock continues from Time if the sources' highest watermark is between From and To. Otherwise rows have come since.
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

// Delays has, for each source of an operator, how far the operator's watermark trails the source's, in microseconds.
type Delays map[string]int64

// read returns the time up to which results are due, given the group's highest watermark. It moves in whole seconds,
// because each step can cost a commit. It is ahead by the IdleStep in which the splits notice a request.
func (c *silenceClock) read(now time.Time, highest int64) int64 {
	if highest == columnar.MinTime {
		return highest
	}
	after := func(d time.Duration) int64 { return Add(c.base, max(0, d.Microseconds())) }
	switch {
	case c.since.IsZero() && c.known && c.last.From <= highest && highest <= c.last.To:
		c.since, c.base = now, max(highest, c.last.Time)
	case c.since.IsZero() || highest > after(now.Sub(c.since)+IdleStep):
		c.since, c.base = now, highest
		c.last = Clock{From: highest, To: highest}
	}
	c.last.Time, c.last.To = after(now.Sub(c.since)), max(c.last.To, highest)
	c.known = true
	return after((now.Sub(c.since) + IdleStep).Truncate(time.Second))
}

// highestOrRequested returns the group's highest watermark, or a higher watermark that a task has requested.
func (g *group) highestOrRequested() int64 {
	highest := g.highest
	for _, s := range g.sources {
		highest = max(highest, s.requested)
	}
	return highest
}

// readClock returns the latest time of the clocks that the source follows, or MinTime if none runs.
func (s *source) readClock(now time.Time) int64 {
	t := columnar.MinTime
	for _, g := range s.groups {
		if !s.waits && g.silent() {
			t = max(t, g.clock.read(now, g.highestOrRequested()))
		}
	}
	return t
}

// ClockAt returns the watermark that an operator would have if its silent sources went as far as their clocks, or
// MinTime if no clock runs.
func (all *Sources) ClockAt(delays Delays, now time.Time) int64 {
	least, runs := columnar.MaxTime, false
	for name, delay := range delays {
		s := all.byName[name]
		if s.bounded && s.silent() { // it has ended, and holds nothing back
			continue
		}
		t := s.readClock(now)
		if t == columnar.MinTime {
			t = s.highest
		} else {
			runs = true
		}
		least = min(least, Sub(t, delay))
	}
	if !runs {
		return columnar.MinTime
	}
	return least
}

// HighestAt returns the watermark that an operator would have from its foremost source alone.
func (all *Sources) HighestAt(delays Delays) int64 {
	highest := columnar.MinTime
	for name, delay := range delays {
		highest = max(highest, Sub(all.byName[name].highest, delay))
	}
	return highest
}

// ActiveAt returns the watermark that an operator would have from its active splits alone.
func (all *Sources) ActiveAt(delays Delays) int64 {
	least := columnar.MaxTime
	for name, delay := range delays {
		least = min(least, Sub(all.byName[name].leastActive(), delay))
	}
	return least
}

// Request makes an operator's silent sources advance until the operator has a watermark. The watermark must not
// be later than ClockAt.
func (all *Sources) Request(delays Delays, watermark int64) {
	for name, delay := range delays {
		if s := all.byName[name]; watermark != columnar.MinTime && !s.waits && !s.bounded && s.silent() {
			s.requested = max(s.requested, Add(watermark, delay))
		}
	}
}

// SummarizeRequest returns the Summary that passes this shard's request to a source's splits in the other shards. They
// follow the highest watermark that they hear of.
func (all *Sources) SummarizeRequest(name string) Summary {
	sum := NoSplits
	if s := all.byName[name]; s != nil {
		sum.Highest = s.requested
	}
	return sum
}

// Clocks returns, by group, the readings from which a later run continues.
func (all *Sources) Clocks(now time.Time) map[string]Clock {
	clocks := map[string]Clock{}
	for _, s := range all.byName {
		s.readClock(now)
		for _, g := range s.groups {
			if !s.waits && g.clock.known {
				clocks[g.name] = g.clock.last
			}
		}
	}
	return clocks
}
