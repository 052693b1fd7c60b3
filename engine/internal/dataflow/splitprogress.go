package dataflow

import (
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/operators/columnar"
)

// aligner relates the splits of an execution in event time. It tells idle splits where to follow (silence.go),
// and makes splits that are ahead wait (alignment.go).
type aligner struct {
	budget  func() (used, limit int64) // of all state
	option  int64                      // options.state_memory
	queued  *atomic.Int64              // bytes in all inboxes
	spilled *atomic.Bool               // an epoch has left so much state that it is evicted
	maxSkew int64                      // microseconds; 0 means no limit

	mu      sync.Mutex // guards the fields below, and all splits and groups
	groups  []*timeGroup
	waiting []*splitProgress // for a turn, in order of arrival
	turns   int              // free ones

	sources map[*dsl.Node]*timeSource
}

// timeSource is the splits of one source.
type timeSource struct {
	splitSet
	groups    []*timeGroup
	idle      time.Duration
	waits     bool         // see dsl.EventTime
	table     bool         // no other source follows its watermark
	requested int64        // the watermark that a result needs, which the clock has passed; or MinTime
	taken     atomic.Int64 // see splitProgress.take
}

// timeGroup is the splits whose watermarks meet in an operator that needs event time.
type timeGroup struct {
	splitSet
	name    string // made of its sources' names
	sources []*timeSource
	clock   silenceClock
	laggards
}

// splitProgress is one split as the other splits see it. A split without event time has a nil splitProgress.
type splitProgress struct {
	aligner *aligner
	source  *timeSource
	table   bool          // it carries a table's changes
	turn    chan struct{} // signals that it was given one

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

// isFollowed reports whether idle splits can follow the split's watermark.
func (sp *splitProgress) isFollowed() bool { return !sp.table || sp.source.waits }

// trackSplits gives each split a splitProgress, under one aligner.
func (b *Builder) trackSplits(splits []*splitTask) *aligner {
	a := &aligner{
		budget: b.env.State.Memory, option: b.env.Plan.Graph.Options.StateMemory,
		queued: &b.inboxes.Used, spilled: &b.spilled, maxSkew: b.env.Plan.Graph.Options.MaxSkew.Microseconds(),
		turns: 2 * runtime.GOMAXPROCS(0), sources: map[*dsl.Node]*timeSource{},
	}
	for _, set := range b.env.Plan.TimeSources() {
		g := a.addGroup(set, b.env.Plan.Tables)
		g.clock.last, g.clock.known = b.env.Clocks[g.name]
	}
	for _, s := range splits {
		source := a.sources[s.node]
		if source == nil {
			continue
		}
		status := splitBehind
		if len(s.awaits) > 0 {
			status = splitPaused
		}
		s.splitProgress = a.track(source, s.table != nil, status, s.heldAt())
		if s.shared != nil {
			s.shared.progress = a.track(source, false, splitReleased, columnar.MinTime)
		}
	}
	return a
}

// addGroup adds a group, and those of its sources that are new.
func (a *aligner) addGroup(sources, tables map[*dsl.Node]bool) *timeGroup {
	g := &timeGroup{splitSet: newSplitSet(), laggards: laggards{least: columnar.MinTime}}
	var names []string
	for n := range sources {
		s := a.sources[n]
		if s == nil {
			s = &timeSource{splitSet: newSplitSet(), table: tables[n], requested: columnar.MinTime}
			if t := n.EventTime; t != nil && (!tables[n] || t.Waits) {
				s.idle, s.waits = t.Idle, t.Waits
			}
			s.taken.Store(columnar.MinTime)
			s.history.span = s.idle
			a.sources[n] = s
		}
		s.groups, g.sources = append(s.groups, g), append(g.sources, s)
		g.history.span = max(g.history.span, s.idle)
		names = append(names, n.Name)
	}
	slices.Sort(names)
	g.name = strings.Join(names, ",")
	a.groups = append(a.groups, g)
	return g
}

// track adds a split to a source and its groups.
func (a *aligner) track(source *timeSource, table bool, status splitStatus, watermark int64) *splitProgress {
	sp := &splitProgress{aligner: a, source: source, table: table, turn: make(chan struct{}, 1), status: splitReleased, lead: columnar.MaxTime}
	source.tracked = append(source.tracked, sp)
	for _, g := range source.groups {
		g.tracked = append(g.tracked, sp)
	}
	sp.set(status, watermark)
	return sp
}

// hear takes the watermarks of the other shards' splits. They are an epoch old, which only delays.
func (a *aligner) hear(elsewhere map[*dsl.Node]exchange.Times) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for n, s := range a.sources {
		s.elsewhere = elsewhere[n]
	}
	for _, g := range a.groups {
		g.elsewhere = exchange.NoTimes
		for _, s := range g.sources {
			g.elsewhere = g.elsewhere.With(s.elsewhere)
		}
	}
	for _, s := range a.sources {
		s.change(0, s.elsewhere.Highest)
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
	if sp.isFollowed() {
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
	woken := 0
	if sp.active() {
		woken--
	}
	sp.status, sp.watermark = status, watermark
	if sp.active() {
		woken++
	}
	if sp.isFollowed() {
		sp.source.change(woken, watermark)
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
