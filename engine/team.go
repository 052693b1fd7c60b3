package engine

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/membership"
)

// team is what the shards of a worker know of the others, for one run. It implements shard.Team, and decides
// when the worker may stop.
//
// A worker whose shards commit in lockstep is engaged. Asked to stop, it goes on as a full member, and even
// takes further seats, until the pipeline is at a cut. So the last worker to leave always leaves a cut, from
// which any version can begin.
type team struct {
	version string
	member  *membership.Member // nil until the first take-over has passed its checks

	leaving chan struct{} // closed when the worker is asked to stop
	stop    chan struct{} // closed when its shards must stop
	halt    func()        // closes stop

	mu      sync.Mutex
	layout  *layout.Layout
	changed chan struct{} // closed and replaced when the layout or the group changes
	engaged bool
	asked   bool
}

func newTeam(version string) *team {
	t := &team{version: version, leaving: make(chan struct{}), stop: make(chan struct{}), changed: make(chan struct{})}
	t.halt = sync.OnceFunc(func() { close(t.stop) })
	return t
}

// Layout implements shard.Team.
func (t *team) Layout() *layout.Layout {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.layout
}

// Leaving implements shard.Team.
func (t *team) Leaving() <-chan struct{} { return t.leaving }

// Wanted implements shard.Team.
func (t *team) Wanted() (shards int, version string) {
	v := t.look()
	return v.Shards, cmp.Or(v.Version, t.version)
}

// Alone implements shard.Team.
func (t *team) Alone() bool { return len(t.look().Workers) <= 1 }

func (t *team) holds(shard int) bool { return slices.Contains(t.look().Seats, shard) }

// has reports whether a worker of a version is in the group.
func (t *team) has(version string) bool {
	return slices.ContainsFunc(t.look().Workers, func(w membership.Worker) bool { return w.Version == version })
}

// join makes a member the worker's.
func (t *team) join(m *membership.Member) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.member = m
}

// look returns the group as the member sees it now.
func (t *team) look() membership.View {
	t.mu.Lock()
	m := t.member
	t.mu.Unlock()
	if m == nil {
		return membership.View{}
	}
	v, _ := m.View()
	return v
}

// learn takes note of a layout, unless a later one is known.
func (t *team) learn(l *layout.Layout) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if layout.Newer(t.layout, l) == t.layout {
		return
	}
	if t.layout = l; t.member != nil {
		t.member.Announce(l)
	}
	t.notify()
}

// regrouped is called after the view has changed.
func (t *team) regrouped(v membership.View) {
	if len(v.Seats) == 0 {
		t.rest()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.notify()
}

func (t *team) notify() {
	close(t.changed)
	t.changed = make(chan struct{})
}

// changes returns a channel that is closed at the next change of the layout or the group.
func (t *team) changes() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.changed
}

// lookAgainAfter bounds awaitChange, whose caller may have missed the change.
const lookAgainAfter = 250 * time.Millisecond

func (t *team) awaitChange(ctx context.Context) error {
	select {
	case <-t.changes():
	case <-time.After(lookAgainAfter):
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}

// engage is called before a shard enters lockstep. It returns false if the worker is stopping instead.
func (t *team) engage() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.engaged = t.engaged || !t.asked
	return t.engaged
}

func (t *team) isEngaged() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.engaged
}

// rest is called when no cut depends on this worker.
func (t *team) rest() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.engaged = false; t.asked {
		t.halt()
	}
}

// leave asks the worker to stop: at once, or if it is engaged at the next cut, but no later than grace. It
// calls uncut if that runs out.
func (t *team) leave(grace time.Duration, uncut func()) {
	t.mu.Lock()
	if !t.asked {
		close(t.leaving)
	}
	t.asked = true
	engaged := t.engaged
	t.mu.Unlock()
	if engaged {
		select {
		case <-t.stop:
		case <-time.After(grace):
			uncut()
		}
	}
	t.halt()
}
