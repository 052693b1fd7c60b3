package membership

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/internal/kafka/client"
)

// View is what a worker knows of its group. Its slices are shared and must not be changed.
type View struct {
	Assigned []int   // the shards that the worker holds, ascending
	Follow   []int32 // the state partitions to keep warm
	// Shards is how many shards the next layout should have, once layout.Scaler has delayed any rescale. It is 0 before
	// the first assignment.
	Shards  int
	Version string // the version that should run
	Workers []Worker
}

// Worker is a member of the group. While the group rebalances, Describe may know only its Name.
type Worker struct {
	Name, Version, Console string
	Format, Workers        int
	Assigned               []int
	Follow                 []int32
	Why                    string // why it stands by, or ""
}

// View returns the current view, and a channel that is closed when the view changes. It can change without a rebalance,
// when the delay of a rescale expires.
func (m *Member) View() (View, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.view, m.viewChanged
}

// Announce passes a layout that the worker has seen to the member. The member keeps only the newest layout, and rejoins
// only if the assignment could change.
func (m *Member) Announce(l *layout.Layout) {
	m.update(func() { m.layout = layout.Newer(m.layout, l.Summary()) })
}

// SetWarm sets the state partitions whose local checkpoints are caught up. The member rejoins only if the group is
// waiting for this worker to become warm.
func (m *Member) SetWarm(partitions []int32) {
	m.update(func() { m.warm = layout.SetOf(partitions) })
}

// update makes a change under the lock, and derives the view and the need to rejoin.
func (m *Member) update(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
	if m.timer != nil {
		m.timer.Stop()
	}
	if m.roster == nil {
		return
	}
	if m.rosterOutdated() {
		m.maybeOutdated.Notify()
	}
	running := layout.Newer(m.roster.Layout, m.layout).Count()
	view := View{
		Assigned: slices.Sorted(maps.Keys(m.leases)), Follow: m.roster.Follow(m.roster.Find(m.name), running),
		Version: m.roster.Version, Workers: workersOf(m.roster, running),
	}
	var due time.Time
	if view.Shards, due = m.scaler.Shards(m.roster, running, time.Now()); !due.IsZero() && !m.left {
		m.timer = time.AfterFunc(time.Until(due), func() { m.update(func() {}) })
	}
	if !reflect.DeepEqual(view, m.view) {
		m.view = view
		broadcast(&m.viewChanged)
	}
}

// rosterOutdated reports whether a rebalance would change the roster, because the worker has seen a newer layout or has
// become warm. The caller holds mu.
func (m *Member) rosterOutdated() bool {
	own := m.roster.Find(m.name)
	return m.roster.OutdatedBy(m.layout) || own.Cold && !m.roster.IsCold(own, m.warm)
}

// broadcast wakes all that wait on a channel, and replaces it.
func broadcast(c *chan struct{}) {
	close(*c)
	*c = make(chan struct{})
}

func workersOf(r *layout.Roster, running int) (workers []Worker) {
	for _, w := range r.Workers {
		workers = append(workers, Worker{
			Name: w.Name, Format: w.Format, Version: w.Version, Console: w.Console, Workers: max(w.Workers, 1),
			Assigned: w.Assigned, Follow: r.Follow(w, running), Why: r.Why(w),
		})
	}
	return workers
}

// Describe returns the workers of a group, sorted by name, without joining it. While the group rebalances, the group
// coordinator may report only their names.
func Describe(ctx context.Context, c *client.Client, group string) ([]Worker, error) {
	members, err := c.DescribeGroup(ctx, group)
	if err != nil {
		return nil, err
	}
	var workers []Worker
	for _, m := range members {
		if r := readRoster(m.Assignment); r != nil {
			return workersOf(r, r.Running), nil
		}
		claim, _ := readClaim(group, m.GroupMember)
		w := Worker{Name: claim.Name, Format: claim.Format, Version: claim.Version, Console: claim.Console, Workers: max(claim.Workers, 1)}
		switch {
		case len(m.Assignment.Partitions) > 0:
			w.Assigned = []int{0}
		case len(m.Topics) == 0:
			w.Why = "the group is rebalancing"
		default:
			w.Why = ErrReplaced.Error()
		}
		workers = append(workers, w)
	}
	slices.SortFunc(workers, func(a, b Worker) int { return cmp.Compare(a.Name, b.Name) })
	return workers, nil
}
