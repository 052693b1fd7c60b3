package group

import "time"

// sweepGroups is how many groups one step looks through for expired offsets, and
// sweepPause the time between two such steps, so that members need not wait.
const (
	sweepGroups = 64
	sweepPause  = 10 * time.Millisecond
)

// expireOffsets looks for committed offsets that nobody needs any more, some groups
// at a time, and for groups of which nothing is left.
func (c *Core) expireOffsets() {
	if len(c.sweep) == 0 {
		c.sweep = sortedKeys(c.groups)
	}
	n := min(sweepGroups, len(c.sweep))
	for _, id := range c.sweep[:n] {
		if g := c.groups[id]; g != nil {
			c.expireGroup(g)
		}
	}
	next := c.env.cfg.OffsetsCheck
	if c.sweep = c.sweep[n:]; len(c.sweep) > 0 {
		next = sweepPause
	}
	c.env.timers.Set(timerKey{kind: expiryTimer}, c.env.now+next)
}

// expireGroup drops the expired offsets of a group, and the group if it has no
// members and nothing else is left of it.
func (c *Core) expireGroup(g *group) {
	expired := c.offsets.deleteFunc(g.id, func(k offsetKey) bool { return c.offsets.expired(k, g.membership) })
	gone := g.membership.empty() && !c.offsets.has(g.id)
	if gone {
		c.removeGroup(g)
	}
	if expired > 0 {
		c.env.notify(OffsetsExpired{Group: g.id, Offsets: expired, Deleted: gone})
	}
	g.flush()
}

// expired reports whether an offset has outlived its retention, which an old client may
// have chosen itself. It never has while an open transaction could replace it.
func (s *offsetStore) expired(k offsetKey, m membership) bool {
	o, ok := s.get(k)
	if !ok || s.pending[k] > 0 {
		return false
	}
	base, expires := m.retentionStart(k.topic, o.commitMs)
	if !expires {
		return false
	}
	if o.expireMs >= 0 {
		return s.env.wallClock() >= o.expireMs
	}
	return s.env.wallClock()-base >= s.env.cfg.OffsetsRetention.Milliseconds()
}
