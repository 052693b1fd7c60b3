// Package memory divides the memory of a process among its pipelines' state, and keeps the collector near the sum.
package memory

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/statestore"
)

// Unlimited is the size of a pool that gives each pipeline what it asks for.
const Unlimited = 1 << 50

// maxDefault is the most that a pipeline without state_memory gets. A task cannot address more rows in one
// table, so with a larger budget a table could fail before it spills.
const maxDefault = 32 << 30

const (
	divideEvery = 200 * time.Millisecond
	// idleTime is how long a pipeline must read nothing before others may push its state out of memory.
	idleTime = 10 * time.Second
	// growth is how much more than its present use a pipeline is offered. After an eviction state takes about
	// a third of its share, so one that lacks memory always asks for more.
	growth = 4
)

// Pool is one memory budget for several pipelines. It may be used concurrently.
//
// One statestore.Budget for all would let a pipeline fail for another's use, and equal parts would waste
// those of small pipelines. Instead each has its own budget, and the pool keeps setting their shares.
//
// Invariants:
//  1. The shares add up to at most the pool's size, and none exceeds its pipeline's own limit.
//  2. No pipeline gets less than a quarter of an equal part, so that it can always begin to grow.
//  3. What a pipeline holds beyond its share is taken from the shares, up to half of the pool.
type Pool struct {
	size int64

	mu      sync.Mutex
	members []*Member
	heap    int64 // what the pool has added to the collector's limit
}

// Member is a pipeline's part in a Pool.
type Member struct {
	Budget *statestore.Budget

	pool *Pool
	most int64
	// The rest is guarded by pool.mu.
	progress func() int64 // nil until Follow
	reached  int64
	moved    time.Time // when reached was first seen
	looked   time.Time
	idle     bool
}

// NewPool returns a pool of that many bytes.
func NewPool(size int64) *Pool { return &Pool{size: min(size, Unlimited)} }

// Run keeps the shares up to date until ctx ends.
func (p *Pool) Run(ctx context.Context) {
	for wait.For(ctx, wait.ToTick(divideEvery)) == nil {
		p.update(func() {})
	}
}

// LimitHeap keeps the collector near a state budget that is in no pool, until stop is called.
func LimitHeap(stateBytes int64) (stop func()) {
	p := NewPool(Unlimited)
	member := p.Join(stateBytes)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { p.Run(ctx) })
	return func() { cancel(); running.Wait(); member.Leave() }
}

// Join adds a pipeline that wants at most that many bytes. The caller must Leave once its stores are closed.
func (p *Pool) Join(most int64) *Member { return p.join(most, most) }

// JoinDefault is Join for a pipeline without state_memory. It may take the whole pool, or DefaultSize of an
// unlimited pool. fixed is its size if that is unknown. State that cannot spill always has the room of a budget
// of fixed bytes, so a small machine fails no write that it could hold.
func (p *Pool) JoinDefault(fixed int64) *Member {
	most := p.size
	if most == Unlimited {
		most = DefaultSize()
	}
	if most == Unlimited {
		most = fixed
	}
	most = min(most, maxDefault)
	return p.join(most, max(most, fixed))
}

// join adds a pipeline whose share is at most that many bytes of its budget.
func (p *Pool) join(most, budget int64) *Member {
	m := &Member{Budget: statestore.NewBudget(budget), pool: p, most: min(most, p.size), looked: time.Now()}
	p.update(func() { p.members = append(p.members, m) })
	return m
}

// Follow tells the pool how to see that the pipeline is busy: progress keeps changing.
func (m *Member) Follow(progress func() int64) {
	m.pool.update(func() { m.progress = progress })
}

// Leave returns the member's share to the others.
func (m *Member) Leave() {
	p := m.pool
	p.update(func() { p.members = slices.DeleteFunc(p.members, func(other *Member) bool { return other == m }) })
}

// update applies a change, and divides the pool again.
func (p *Pool) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	var wanted int64
	for _, m := range p.members {
		wanted = min(wanted+m.most, p.size+1)
	}
	claims := make([]claim, len(p.members))
	for i, m := range p.members {
		used, share := m.Budget.MemoryBytes()
		// Whether it is idle matters only to those that would take its memory.
		claims[i] = claim{most: m.most, used: used, share: share, idle: wanted > p.size && used > 0 && m.isIdle()}
	}
	for i, share := range divide(p.size, claims) {
		p.members[i].Budget.SetShare(share)
	}
	wanted = min(wanted, p.size)
	limitHeap(wanted - p.heap)
	p.heap = wanted
}

// isIdle reports whether the pipeline has made no progress for idleTime. It looks at most once a second.
func (m *Member) isIdle() bool {
	if m.progress == nil || time.Since(m.looked) < time.Second {
		return m.idle
	}
	m.looked = time.Now()
	if now := m.progress(); now != m.reached || m.moved.IsZero() {
		m.reached, m.moved = now, m.looked
	}
	m.idle = m.looked.Sub(m.moved) >= idleTime
	return m.idle
}

// claim is what the division of a pool knows of a pipeline.
type claim struct {
	most, used, share int64
	idle              bool
}

// divide returns the shares of size. It hands out, as evenly as the claims allow and while it lasts: a
// little to all, what the busy ones need, what the idle ones hold, and the rest.
func divide(size int64, claims []claim) []int64 {
	var overdrawn, wanted int64
	for _, c := range claims {
		overdrawn, wanted = overdrawn+max(c.used-c.share, 0), wanted+c.most
	}
	least, left := size/int64(growth*max(len(claims), 1)), size
	if wanted > size {
		left -= min(overdrawn, size/2)
	}
	shares := make([]int64, len(claims))
	for _, goal := range []func(claim) int64{
		func(claim) int64 { return least },
		func(c claim) int64 {
			if c.idle {
				return 0
			}
			return growth * c.used
		},
		func(c claim) int64 { return 2 * c.used },
		func(claim) int64 { return math.MaxInt64 },
	} {
		left = raise(shares, left, func(i int) int64 { return min(goal(claims[i]), claims[i].most) })
	}
	return shares
}

// raise adds up to left to the shares in equal amounts, to none beyond its goal. It returns what is left then.
func raise(shares []int64, left int64, goal func(i int) int64) int64 {
	lacks := func(i int) int64 { return max(goal(i)-shares[i], 0) }
	order := make([]int, len(shares))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(lacks(a), lacks(b)) })
	for k, i := range order {
		more := min(lacks(i), left/int64(len(order)-k))
		shares[i], left = shares[i]+more, left-more
	}
	return left
}
