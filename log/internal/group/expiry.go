package group

import (
	"time"

	"github.com/millrace/millrace/log/internal/coord"
)

// An expiry sweep visits sweepGroups groups per step and pauses for sweepPause between
// steps, so that it does not delay requests.
const (
	sweepGroups = 64
	sweepPause  = 10 * time.Millisecond
)

// expireOffsets runs one step of the sweep for expired offsets and unused groups.
func (c *Core) expireOffsets() {
	if len(c.sweep) == 0 {
		c.sweep = sortedKeys(c.groups)
	}
	n := min(sweepGroups, len(c.sweep))
	for _, id := range c.sweep[:n] {
		if g := c.groups[id]; g != nil && coord.MayExpire(c.env.cfg.Clock, c.env.wall()) {
			c.expireGroup(g)
		}
	}
	next := c.env.cfg.OffsetsCheck
	if c.sweep = c.sweep[n:]; len(c.sweep) > 0 {
		next = sweepPause
	}
	c.env.timers.Set(timerKey{kind: expiryTimer}, c.env.now+next)
}

// expireGroup deletes a group's expired offsets, and the group if nothing is left. A share
// group's positions never expire: its next member would skip the records that wait.
func (c *Core) expireGroup(g *group) {
	if sg := g.share(); sg != nil && (len(sg.states) > 0 || c.env.wall()-sg.beganMs < c.env.cfg.OffsetsRetention.Milliseconds()) {
		return
	}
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

// expired reports whether an offset has outlived the configured or per-commit retention.
// An offset does not expire while an open transaction could replace it.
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
		return s.env.wall() >= o.expireMs
	}
	return s.env.wall()-base >= s.env.cfg.OffsetsRetention.Milliseconds()
}
