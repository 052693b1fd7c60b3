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

// workerGroup is what a worker's shards know of the pipeline's other workers, during one groupMembership. It implements
// shard.Group, and decides when the worker may stop.
//
// A worker is engaged while its shards commit in lockstep with other shards. If an engaged worker is asked to stop, it
// remains a full member, and even accepts more shards, until the pipeline is at a cut. So the last worker to leave
// always leaves the pipeline at a cut, from which any version can begin.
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

// holds reports whether the group has assigned a shard to this worker.
func (g *workerGroup) holds(shard int) bool { return slices.Contains(g.currentView().Assigned, shard) }

// Has implements shard.Group.
func (g *workerGroup) Has(version string) bool {
	return slices.ContainsFunc(g.currentView().Workers, func(w membership.Worker) bool { return w.Version == version })
}

// join sets the worker's membership in the consumer group.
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

// observeLayout records a layout and passes it to the member, unless a later layout is known.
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

// onViewChange wakes the goroutines that wait for a change of the group. It disengages a worker that has no shard left.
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

// disengage records that no cut depends on this worker any more. If the worker is waiting to leave, its shards stop
// now.
func (g *workerGroup) disengage() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.engaged = false
	if wait.Ready(g.leaving) {
		g.halt()
	}
}

// leave stops the worker's shards. An engaged worker first waits for the next cut, for at most grace, and calls uncut
// if that time runs out.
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
