package calendar

import (
	"math"
	"time"
)

// LocalHours returns a grid that cuts by the zone's clock where utc, a grid of elapsed time, cuts by
// UTC. It returns nil if both would cut at the same instants, as hours do in most zones. Elapsed time
// then serves better: the hour that a clock repeats has intervals of its own.
func LocalHours(utc *Grid, zone *time.Location) *Grid {
	if utc.step == 0 || offsetsAreMultiples(zone, utc.step) {
		return nil
	}
	return &Grid{zone: zone, length: utc.length, offset: utc.offset, wall: utc.step, shift: utc.phase, about: utc.step, utc: utc}
}

// offsetsAreMultiples reports whether step divides all offsets of a zone, from 1970 until its rules repeat.
func offsetsAreMultiples(zone *time.Location, step int64) bool {
	const horizon = 70 * 365 * Day
	c := NewClock(zone)
	for t := int64(0); t < horizon; t = c.from + int64(c.length) {
		if (c.Read(t)-t)%step != 0 {
			return false
		}
	}
	return true
}

// changeover is where a grid of local hours takes over from UTC's. Up to it, labels are instants. Beyond
// it, they are wall times plus skip, so that they continue without a gap or a repetition.
type changeover struct{ at, skip int64 }

// UTC returns the grid that LocalHours has made g from, or nil.
func (g *Grid) UTC() *Grid { return g.utc }

// KeepUTCUntil makes a grid of local hours cut like UTC's up to one of that grid's boundaries. The
// next interval ends at the first local boundary. math.MinInt64 makes the whole grid local again.
// Whoever is using the grid meanwhile must already have seen the same value.
func (g *Grid) KeepUTCUntil(boundary int64) {
	was := g.changeover.Load()
	if was == nil && boundary == math.MinInt64 || was != nil && was.at == boundary {
		return
	}
	var c *changeover
	if boundary != math.MinInt64 {
		c = &changeover{at: boundary, skip: boundary + g.wall - g.findLocal(boundary).Label}
	}
	g.changeover.Store(c)
	for i := range g.known {
		g.known[i].Store(nil)
	}
}

// find returns the interval that holds t.
func (g *Grid) find(t int64) Interval {
	c := g.changeover.Load()
	if c != nil && t < c.at {
		return g.utc.fixed(t)
	}
	s := g.findLocal(t)
	if c != nil && s.End != math.MaxInt64 {
		s.Start, s.Label = max(s.Start, c.at), s.Label+c.skip
	}
	return s
}

// Length returns the length by which intervals are counted: that of a period in hours, or else Longest.
func (g *Grid) Length() int64 {
	if g.utc != nil {
		return g.wall
	}
	return g.Longest()
}
