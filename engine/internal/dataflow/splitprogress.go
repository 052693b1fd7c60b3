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

// aligner relates the splits of an execution in event time. It tells idle splits where to follow,
// and makes splits that are ahead wait (alignment.go).
type aligner struct {
	memory  func() (used, limit int64) // of all state
	queued  *atomic.Int64              // bytes in all inboxes
	spilled *atomic.Bool               // an epoch has left so much state that it is evicted
	maxSkew int64                      // microseconds; 0 means no limit

	mu      sync.Mutex // guards the fields below, and all splits and groups
	groups  []*timeGroup
	waiting []*splitProgress // for a turn, in order of arrival
	turns   int              // free ones

	elsewhere map[*dsl.Node]exchange.Times // by source, its splits in other shards, as of their last barriers
}

// timeGroup is the splits whose watermarks meet in an operator that needs event time.
type timeGroup struct {
	tracked   []*splitProgress
	sources   map[*dsl.Node]bool
	elsewhere exchange.Times // of all those sources
	quietClock
	shown int64 // by the quietClock, also of an earlier execution, since the last row; or MinTime
	laggards
}

// splitProgress is one split as the other splits see it. A split without event time has a nil splitProgress.
type splitProgress struct {
	aligner  *aligner
	source   *dsl.Node
	groups   []*timeGroup
	siblings []*splitProgress // of its source, itself included
	table    bool             // it carries a table's changes
	mayIdle  bool
	turn     chan struct{} // signals that it was given one

	status    splitStatus
	watermark int64
	lead      int64 // the watermark before its latest batch, or MaxTime if it has had none
}

type splitStatus uint8

const (
	splitBehind   splitStatus = iota // it has more to read, or has not begun
	splitQuiet                       // it has caught up, or cannot read
	splitIdle                        // it has been caught up for event_time.idle
	splitPaused                      // it awaits a table; see loading.go
	splitEnded                       // it was read to its end, and holds windows open
	splitReleased                    // it was read to its end, and no longer takes part
)

// active reports whether the split's own rows move its watermark.
func (sp *splitProgress) active() bool {
	return !sp.table && (sp.status == splitBehind || sp.status == splitQuiet || sp.status == splitPaused)
}

// trackSplits gives each split a splitProgress, under one aligner.
func (b *Builder) trackSplits(splits []*splitTask) *aligner {
	pc := &aligner{memory: b.env.State.Memory, queued: &b.inboxes.Used, spilled: &b.spilled, maxSkew: b.env.Plan.Graph.Options.MaxSkew.Microseconds(), turns: 2 * runtime.GOMAXPROCS(0)}
	sets, tracked := b.env.Plan.TimeSources(), map[*dsl.Node][]*splitProgress{}
	for _, s := range splits {
		if !slices.ContainsFunc(sets, func(set map[*dsl.Node]bool) bool { return set[s.node] }) {
			continue
		}
		s.splitProgress = &splitProgress{aligner: pc, source: s.node, table: s.table != nil, mayIdle: s.clock.idle > 0, turn: make(chan struct{}, 1), watermark: s.heldAt(), lead: columnar.MaxTime}
		if len(s.awaits) > 0 {
			s.splitProgress.status = splitPaused
		}
		tracked[s.node] = append(tracked[s.node], s.splitProgress)
		if s.shared != nil {
			s.shared.progress = &splitProgress{aligner: pc, source: s.node, mayIdle: s.clock.idle > 0, status: splitReleased, watermark: columnar.MinTime, lead: columnar.MaxTime}
			tracked[s.node] = append(tracked[s.node], s.shared.progress)
		}
	}
	for _, set := range sets {
		g := &timeGroup{sources: set, elsewhere: exchange.NoTimes, shown: columnar.MinTime, laggards: laggards{least: columnar.MinTime}}
		for source := range set {
			g.tracked = append(g.tracked, tracked[source]...)
			for _, l := range tracked[source] {
				l.groups, l.siblings = append(l.groups, g), tracked[source]
			}
		}
		pc.groups = append(pc.groups, g)
	}
	return pc
}

// hear takes the watermarks of the other shards' splits. They are an epoch old, which only delays.
func (a *aligner) hear(elsewhere map[*dsl.Node]exchange.Times) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.elsewhere = elsewhere
	for _, g := range a.groups {
		g.elsewhere = exchange.NoTimes
		for source := range g.sources {
			g.elsewhere = g.elsewhere.With(elsewhere[source])
		}
		if g.elsewhere.Active != columnar.MaxTime {
			g.quietClock = quietClock{}
		}
	}
	a.admit()
}

// times returns what other shards must know of the split. seen is splitTask.seen.
func (sp *splitProgress) times(seen int64) exchange.Times {
	t := exchange.NoTimes
	t.Seen = seen
	if sp == nil {
		return t
	}
	sp.aligner.mu.Lock()
	defer sp.aligner.mu.Unlock()
	if sp.active() {
		t.Active = sp.watermark
	}
	if sp.limitsSkew() {
		t.Skew = sp.watermark
	}
	if !sp.table {
		t.Highest = sp.watermark
	}
	return t
}

// update publishes a split's status and watermark.
func (sp *splitProgress) update(status splitStatus, watermark int64) {
	if sp == nil {
		return
	}
	sp.aligner.mu.Lock()
	defer sp.aligner.mu.Unlock()
	sp.set(status, watermark)
	sp.aligner.admit()
}

func (sp *splitProgress) set(status splitStatus, watermark int64) {
	sp.status, sp.watermark = status, watermark
	if sp.active() {
		for _, g := range sp.groups {
			g.quietClock = quietClock{}
		}
	}
}

// leastOf returns the lowest watermark of the splits that match, or MaxTime.
func leastOf(tracked []*splitProgress, match func(*splitProgress) bool) int64 {
	least := columnar.MaxTime
	for _, l := range tracked {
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
func (sp *splitProgress) idleTarget(now time.Time) int64 {
	sp.aligner.mu.Lock()
	defer sp.aligner.mu.Unlock()
	siblings := leastOf(sp.siblings, (*splitProgress).active)
	if others, distributed := sp.aligner.elsewhere[sp.source]; distributed {
		siblings = min(siblings, others.Active)
	}
	if siblings != columnar.MaxTime {
		return siblings
	}
	target := columnar.MinTime
	for _, g := range sp.groups {
		least := min(leastOf(g.tracked, (*splitProgress).active), g.elsewhere.Active)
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
	for _, l := range g.tracked {
		if !l.table {
			highest = max(highest, l.watermark)
		}
	}
	if highest == columnar.MinTime {
		return highest
	}
	if g.since.IsZero() || highest > eventtime.Add(g.base, max(0, now.Sub(g.since).Microseconds())) {
		g.since, g.base = now, max(highest, g.shown)
	}
	g.shown = eventtime.Add(g.base, max(0, now.Sub(g.since).Microseconds()))
	return eventtime.Add(g.base, max(0, now.Sub(g.since).Truncate(time.Second).Microseconds()))
}
