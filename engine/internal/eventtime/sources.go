package eventtime

import (
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

// Sources relates the splits of one shard in event time. It tells idle splits what to follow (sources_idle.go), runs the
// clock while all are idle (sources_clock.go), and makes splits that are ahead wait (sources_alignment.go).
// The caller must hold a lock around each method.
type Sources struct {
	byName map[string]*source
	groups []*group

	stateMemory int64       // options.state_memory
	maxSkew     int64       // microseconds; 0 for no limit
	waiting     []*Progress // for a turn, in the order in which they have asked
	freeTurns   int
}

// source is the splits of one source.
type source struct {
	splitSet
	groups  []*group
	idle    time.Duration
	waits   bool
	bounded bool
	table   bool // no other source follows its watermark

	requested int64  // the watermark that a result needs, and that the clock has passed; or MinTime
	claimed   Target // see claimIdleAdvance
}

// group is the splits whose watermarks meet in an operator that needs event time.
type group struct {
	splitSet
	laggards
	name    string // made of its sources' names
	sources []*source
	clock   silenceClock
}

// Progress is a split as the other splits see it. It can also stand for several closed files.
type Progress struct {
	source    *source
	table     bool
	state     State
	watermark int64
	lead      int64 // the watermark before its latest batch, or MaxTime if it has had no batch
}

// State is what a split is doing.
type State uint8

// The states.
const (
	Behind   State = iota // it has more to read, or has not begun
	Quiet                 // it has caught up, or cannot read
	Idle                  // it has been quiet for event_time.idle
	Paused                // it waits until the table of a lookup is loaded
	Ended                 // it was read to its end, and holds windows open
	Released              // it was read to its end, and no operator waits for it
)

// NewSources returns a shard without sources. At most turns splits deliver a batch at a time.
func NewSources(stateMemory int64, maxSkew time.Duration, turns int) *Sources {
	return &Sources{byName: map[string]*source{}, stateMemory: stateMemory, maxSkew: maxSkew.Microseconds(), freeTurns: turns}
}

// AddGroup adds the sources whose watermarks meet in an operator. A source can be in several groups. committed has
// the result of Clocks at the last commit.
func (all *Sources) AddGroup(members []Settings, committed map[string]Clock) {
	g := &group{splitSet: newSplitSet(), laggards: laggards{least: columnar.MinTime}}
	var names []string
	for _, settings := range members {
		s := all.byName[settings.Name]
		if s == nil {
			s = newSource(settings)
			all.byName[settings.Name] = s
		}
		s.groups, g.sources = append(s.groups, g), append(g.sources, s)
		g.history.span = max(g.history.span, s.idle)
		names = append(names, settings.Name)
	}
	slices.Sort(names)
	g.name = strings.Join(names, ",")
	g.clock.last, g.clock.known = committed[g.name]
	all.groups = append(all.groups, g)
}

func newSource(settings Settings) *source {
	s := &source{splitSet: newSplitSet(), table: settings.Joined, bounded: settings.Bounded, requested: columnar.MinTime}
	if !settings.Joined || settings.Waits {
		s.idle, s.waits = settings.Idle, settings.Waits
	}
	s.history.span = s.idle
	return s
}

// Track adds a split, if its source is in a group. All groups must have been added.
func (all *Sources) Track(s *Split, state State, watermark int64, now time.Time) {
	s.progress = all.track(s, state, watermark, now)
}

// TrackClosed adds a Progress for the closed files of a split's task. It returns nil if the source is in no group.
func (all *Sources) TrackClosed(s *Split, now time.Time) *Progress {
	return all.track(s, Released, columnar.MinTime, now)
}

func (all *Sources) track(s *Split, state State, watermark int64, now time.Time) *Progress {
	of := all.byName[s.settings.Name]
	if of == nil {
		return nil
	}
	p := &Progress{source: of, table: s.IsTable(), state: Released, lead: columnar.MaxTime}
	of.tracked = append(of.tracked, p)
	for _, g := range of.groups {
		g.tracked = append(g.tracked, p)
	}
	p.set(state, watermark, now)
	return p
}

// ContinueFrom takes over the histories and clocks of the shard's last execution, which had the same groups.
func (all *Sources) ContinueFrom(last *Sources) {
	for name, s := range all.byName {
		if was := last.byName[name]; was != nil {
			s.continueFrom(&was.splitSet)
		}
	}
	for i, was := range last.groups {
		g := all.groups[i]
		g.continueFrom(&was.splitSet)
		g.clock = silenceClock{last: was.clock.last, known: was.clock.known}
	}
}

// Update publishes a split's state, and the watermark at which it holds the operators. Call Admit afterwards.
func (all *Sources) Update(p *Progress, state State, watermark int64, now time.Time) {
	p.set(state, watermark, now)
}

func (p *Progress) set(state State, watermark int64, now time.Time) {
	woken := 0
	if p.active() {
		woken--
	}
	p.state, p.watermark = state, watermark
	if p.active() {
		woken++
	}
	if p.isFollowed() {
		p.source.change(woken, watermark, now)
	}
}

// active reports whether the split's own rows move its watermark.
func (p *Progress) active() bool {
	return !p.table && (p.state == Behind || p.state == Quiet || p.state == Paused)
}

// isFollowed reports whether idle splits can follow the split's watermark.
func (p *Progress) isFollowed() bool { return !p.table || p.source.waits }

// Hear takes the summaries of the other shards' splits, by source. They are an epoch old, which only delays idle
// splits. Call Admit afterwards.
func (all *Sources) Hear(elsewhere map[string]Summary, now time.Time) {
	for name, s := range all.byName {
		s.elsewhere = elsewhere[name]
	}
	for _, g := range all.groups {
		g.elsewhere = NoSplits
		for _, s := range g.sources {
			g.elsewhere = g.elsewhere.With(s.elsewhere)
		}
	}
	for _, s := range all.byName {
		s.change(0, s.elsewhere.Highest, now)
	}
}

// Summarize returns what other shards must know of a split, without Summary.Seen. p can be nil.
func (all *Sources) Summarize(p *Progress) Summary {
	sum := NoSplits
	if p == nil {
		return sum
	}
	if p.active() {
		sum.Active = p.watermark
	}
	if p.limitsSkew() {
		sum.Skew = p.watermark
	}
	if p.isFollowed() {
		sum.Highest = p.watermark
	}
	return sum
}

// leastOf returns the lowest watermark of the splits that match, or MaxTime.
func leastOf(tracked []*Progress, match func(*Progress) bool) int64 {
	least := columnar.MaxTime
	for _, p := range tracked {
		if match(p) {
			least = min(least, p.watermark)
		}
	}
	return least
}
