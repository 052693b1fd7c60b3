package engine

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/internal/wait"
)

// workerGroup is what the shards of a worker know of the others, for one run. It implements shard.Group, and decides
// when the worker may stop.
//
// A worker whose shards commit in lockstep is engaged. Asked to stop, it goes on as a full member, and even
// takes further shards, until the pipeline is at a cut. So the last worker to leave always leaves a cut, from
// which any version can begin.
type workerGroup struct {
	version string
	member  *membership.Member // nil until the first take-over has passed its checks

	leaving chan struct{} // closed when the worker is asked to stop
	stop    chan struct{} // closed when its shards must stop
	halt    func()        // closes stop

	mu      sync.Mutex
	layout  *layout.Layout
	changed chan struct{} // closed and replaced when the layout or the group changes
	engaged bool
}

func newWorkerGroup(version string) *workerGroup {
	g := &workerGroup{version: version, leaving: make(chan struct{}), stop: make(chan struct{}), changed: make(chan struct{})}
	g.halt = sync.OnceFunc(func() { close(g.stop) })
	return g
}

// Layout implements shard.Group.
func (g *workerGroup) Layout() *layout.Layout {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.layout
}

// Leaving implements shard.Group.
func (g *workerGroup) Leaving() <-chan struct{} { return g.leaving }

// Wanted implements shard.Group.
func (g *workerGroup) Wanted() (shards int, version string) {
	v := g.currentView()
	return v.Shards, cmp.Or(v.Version, g.version)
}

// Alone implements shard.Group.
func (g *workerGroup) Alone() bool { return len(g.currentView().Workers) <= 1 }

func (g *workerGroup) holds(shard int) bool { return slices.Contains(g.currentView().Assigned, shard) }

// Has implements shard.Group.
func (g *workerGroup) Has(version string) bool {
	return slices.ContainsFunc(g.currentView().Workers, func(w membership.Worker) bool { return w.Version == version })
}

// join makes a member the worker's.
func (g *workerGroup) join(m *membership.Member) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.member = m
}

// currentView returns the group as the member sees it now.
func (g *workerGroup) currentView() membership.View {
	g.mu.Lock()
	m := g.member
	g.mu.Unlock()
	if m == nil {
		return membership.View{}
	}
	v, _ := m.View()
	return v
}

// observeLayout takes note of a layout, unless a later one is known.
func (g *workerGroup) observeLayout(l *layout.Layout) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if layout.Newer(g.layout, l) == g.layout {
		return
	}
	g.layout = l
	if g.member != nil {
		g.member.Announce(l)
	}
	g.notify()
}

// onViewChange is called after the view has changed.
func (g *workerGroup) onViewChange(v membership.View) {
	if len(v.Assigned) == 0 {
		g.disengage()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.notify()
}

func (g *workerGroup) notify() {
	close(g.changed)
	g.changed = make(chan struct{})
}

// changes returns a channel that is closed at the next change of the layout or the group.
func (g *workerGroup) changes() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.changed
}

// lookAgainAfter bounds awaitChange, whose caller may have missed the change.
const lookAgainAfter = 250 * time.Millisecond

func (g *workerGroup) awaitChange(ctx context.Context) error {
	select {
	case <-g.changes():
	case <-time.After(lookAgainAfter):
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}

// engage is called before a shard enters lockstep. It returns false if the worker is stopping instead.
func (g *workerGroup) engage() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.engaged = g.engaged || !wait.Ready(g.leaving)
	return g.engaged
}

func (g *workerGroup) isEngaged() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.engaged
}

// disengage is called when no cut depends on this worker.
func (g *workerGroup) disengage() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.engaged = false
	if wait.Ready(g.leaving) {
		g.halt()
	}
}

// leave asks the worker to stop: at once, or if it is engaged at the next cut, but no later than grace. It
// calls uncut if that runs out.
func (g *workerGroup) leave(grace time.Duration, uncut func()) {
	g.mu.Lock()
	if !wait.Ready(g.leaving) {
		close(g.leaving)
	}
	engaged := g.engaged
	g.mu.Unlock()
	if engaged {
		select {
		case <-g.stop:
		case <-time.After(grace):
			uncut()
		}
	}
	g.halt()
}
