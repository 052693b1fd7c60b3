package soak

import (
	"slices"
	"time"
)

// led: a leader epoch has one leader.
func (c *checker) led(l *logFacts, e *event) {
	for _, other := range l.leaders {
		if other.Led.Epoch == e.Led.Epoch && other.Led.Node != e.Led.Node {
			c.faultf("leaders", "%v in epoch %d was led by %d at %v and by %d at %v", l.p, e.Led.Epoch, other.Led.Node, other.End, e.Led.Node, e.End)
		}
	}
	if n := len(l.leaders); n > 0 && l.leaders[n-1].Led.Node != e.Led.Node {
		c.v.counts["leader changes"]++
	}
	l.leaders = append(l.leaders, e)
}

// deposed reports whether a later leader epoch may have begun by the given time.
func (l *logFacts) deposed(epoch int32, at time.Duration) bool {
	return slices.ContainsFunc(l.leaders, func(e *event) bool { return e.Led.Epoch > epoch && e.Begin <= at })
}
