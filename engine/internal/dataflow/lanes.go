package dataflow

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/operators/columnar"
)

// pacer relates the splits of a generation in event time. It tells idle splits where to follow,
// and makes splits that are ahead wait (pace.go).
type pacer struct {
	memory  func() (used, limit int64) // of all state
	queued  *atomic.Int64              // bytes in all inboxes
	spilled *atomic.Bool               // an epoch has left so much state that it is evicted
	maxSkew int64                      // microseconds; 0 means no limit

	mu      sync.Mutex // guards the fields below, and all lanes and groups
	groups  []*timeGroup
	waiting []*lane // for a turn, in order of arrival
	turns   int     // free ones

	elsewhere map[*dsl.Node]exchange.Times // by source, its splits in other shards, as of their last barriers
}

// timeGroup is the splits whose watermarks meet in an operator that needs event time.
type timeGroup struct {
	lanes     []*lane
	sources   map[*dsl.Node]bool
	elsewhere exchange.Times // of all those sources
	quietClock
	laggards
}

// lane is a split as the other splits see it. A split without event time has a nil lane.
type lane struct {
	pacer    *pacer
	source   *dsl.Node
	groups   []*timeGroup
	siblings []*lane // of its source, itself included
	table    bool    // it carries a table's changes
	mayIdle  bool
	turn     chan struct{} // signals that it was given one

	status    laneStatus
	watermark int64
	lead      int64 // the watermark before its latest batch, or MaxTime if it has had none
}

type laneStatus uint8

const (
	laneBehind   laneStatus = iota // it has more to read, or has not begun
	laneQuiet                      // it has caught up, or cannot read
	laneIdle                       // it has been caught up for event_time.idle
	lanePaused                     // it awaits a table; see loading.go
	laneEnded                      // it was read to its end, and holds windows open
	laneReleased                   // it was read to its end, and no longer takes part
)

// active reports whether the split's own rows move its watermark.
func (l *lane) active() bool {
	return !l.table && (l.status == laneBehind || l.status == laneQuiet || l.status == lanePaused)
}

// assignLanes gives the splits their lanes, under one pacer.
func (b *Builder) assignLanes(splits []*splitTask) *pacer {
	pc := &pacer{memory: b.env.State.Memory, queued: &b.inboxes.Used, spilled: &b.spilled, maxSkew: b.env.Plan.Graph.Options.MaxSkew.Microseconds(), turns: 2 * runtime.GOMAXPROCS(0)}
	sets, lanes := b.env.Plan.TimeSources(), map[*dsl.Node][]*lane{}
	for _, s := range splits {
		if !slices.ContainsFunc(sets, func(set map[*dsl.Node]bool) bool { return set[s.node] }) {
			continue
		}
		s.lane = &lane{pacer: pc, source: s.node, table: s.table != nil, mayIdle: s.clock.idle > 0, turn: make(chan struct{}, 1), watermark: s.heldAt(), lead: columnar.MaxTime}
		if len(s.awaits) > 0 {
			s.lane.status = lanePaused
		}
		lanes[s.node] = append(lanes[s.node], s.lane)
	}
	for _, set := range sets {
		g := &timeGroup{sources: set, elsewhere: exchange.NoTimes, laggards: laggards{least: columnar.MinTime}}
		for source := range set {
			g.lanes = append(g.lanes, lanes[source]...)
			for _, l := range lanes[source] {
				l.groups, l.siblings = append(l.groups, g), lanes[source]
			}
		}
		pc.groups = append(pc.groups, g)
	}
	return pc
}

// hear takes the watermarks of the other shards' splits. They are an epoch old, which only delays.
func (p *pacer) hear(elsewhere map[*dsl.Node]exchange.Times) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.elsewhere = elsewhere
	for _, g := range p.groups {
		g.elsewhere = exchange.NoTimes
		for source := range g.sources {
			g.elsewhere = g.elsewhere.With(elsewhere[source])
		}
		if g.elsewhere.Active != columnar.MaxTime {
			g.quietClock = quietClock{}
		}
	}
	p.admit()
}

// times returns what other shards must know of the split. seen is splitTask.seen.
func (l *lane) times(seen int64) exchange.Times {
	t := exchange.NoTimes
	if t.Seen = seen; l == nil {
		return t
	}
	l.pacer.mu.Lock()
	defer l.pacer.mu.Unlock()
	if l.active() {
		t.Active = l.watermark
	}
	if l.limitsSkew() {
		t.Skew = l.watermark
	}
	if !l.table {
		t.Highest = l.watermark
	}
	return t
}

// update publishes a split's status and watermark.
func (l *lane) update(status laneStatus, watermark int64) {
	if l == nil {
		return
	}
	l.pacer.mu.Lock()
	defer l.pacer.mu.Unlock()
	l.set(status, watermark)
	l.pacer.admit()
}

func (l *lane) set(status laneStatus, watermark int64) {
	l.status, l.watermark = status, watermark
	if l.active() {
		for _, g := range l.groups {
			g.quietClock = quietClock{}
		}
	}
}

// leastOf returns the lowest watermark of the lanes that match, or MaxTime.
func leastOf(lanes []*lane, match func(*lane) bool) int64 {
	least := columnar.MaxTime
	for _, l := range lanes {
		if match(l) {
			least = min(least, l.watermark)
		}
	}
	return least
}

// quietClock is the event time of a group while none of its splits is active. It is zero otherwise.
type quietClock struct {
	since time.Time
	base  int64 // the group's highest watermark at that moment
}

// idleTarget returns the watermark at which an idle split holds no window open:
//
//  1. that of its source's active splits, if there are any;
//  2. otherwise, for each operator that it feeds, that of the operator's active inputs;
//  3. if those are all idle too, the highest of their watermarks plus the time since then.
func (l *lane) idleTarget(now time.Time) int64 {
	l.pacer.mu.Lock()
	defer l.pacer.mu.Unlock()
	siblings := leastOf(l.siblings, (*lane).active)
	if others, spread := l.pacer.elsewhere[l.source]; spread {
		siblings = min(siblings, others.Active)
	}
	if siblings != columnar.MaxTime {
		return siblings
	}
	target := columnar.MinTime
	for _, g := range l.groups {
		least := min(leastOf(g.lanes, (*lane).active), g.elsewhere.Active)
		if least == columnar.MaxTime {
			least = g.quietTime(now)
		}
		target = max(target, least)
	}
	return target
}

// quietTime reads the group's clock. It moves in whole seconds, because each step costs a commit.
func (g *timeGroup) quietTime(now time.Time) int64 {
	highest := g.elsewhere.Highest
	for _, l := range g.lanes {
		if !l.table {
			highest = max(highest, l.watermark)
		}
	}
	if highest == columnar.MinTime {
		return highest
	}
	if g.since.IsZero() || highest > eventtime.Add(g.base, max(0, now.Sub(g.since).Microseconds())) {
		g.since, g.base = now, highest
	}
	return eventtime.Add(g.base, max(0, now.Sub(g.since).Truncate(time.Second).Microseconds()))
}
