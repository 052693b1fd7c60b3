package statestore

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
)

// Eviction begins above highWater and aims at lowWater, both fractions of Budget.tableBytes.
const highWater, lowWater = 0.8, 0.6

// overdraft is what an epoch may use beyond twice the budget. Rows that are already on their way to
// a task must find room, however small the budget is.
const overdraft = 64 << 20

// leastResident leaves room for the store's own resident tables.
const leastResident = 1 << 20

// unlimited is the budget of pages, which have none.
const unlimited = math.MaxInt64 / 4

// holding is a kind of memory that a view holds.
type holding uint8

const (
	cached   holding = iota // tables that can be evicted
	resident                // tables that must fit
	derived                 // Charge and Scratch, which only the operator can free
	filters                 // see keyFilter
	slack                   // unused capacity of rows, which is not part of the total; see slab.go
	holdings
)

// usage is bytes by holding.
type usage [holdings]atomic.Int64

func (u *usage) pinned() int64 { return u[resident].Load() + u[derived].Load() }
func (u *usage) total() int64  { return u[cached].Load() + u[filters].Load() + u.pinned() }

// Budget is the memory of one or more stores together. Tables charge what they allocate when they
// grow, undo lists and indexes included. The stores also share a block cache of a quarter of its
// size, which is part of it once they read from disk. It may be used concurrently.
//
// A budget of 0 is for tests. It evicts everything after each epoch, and makes every step small.
type Budget struct {
	size      atomic.Int64 // what writes may take before they fail
	limit     atomic.Int64 // what eviction aims at: size, or a smaller share
	used      usage
	operators atomic.Int64 // len(shares)
	reading   atomic.Bool  // the block cache is in use
	round     atomic.Int64 // counts the times that tasks were asked to evict
	blocks    blockCache

	mu sync.Mutex
	// The rest is guarded by mu.
	shares map[string]*usage // by operator
	tasks  map[*Task]bool
	level  int64 // what a task may keep in this round
}

// NewBudget returns a budget of the given size.
func NewBudget(limitBytes int64) *Budget {
	b := &Budget{shares: map[string]*usage{}, tasks: map[*Task]bool{}}
	b.SetLimit(limitBytes)
	return b
}

// SetLimit changes the size of the budget, but not that of the block cache of open stores.
func (b *Budget) SetLimit(bytes int64) {
	b.size.Store(min(bytes, unlimited))
	b.limit.Store(min(bytes, unlimited))
}

// SetShare makes the stores evict, and shrinks their block cache, as if the budget had only that many bytes. It is
// for budgets that divide some memory among them. It fails no write: what cannot be evicted may still take the
// whole budget.
func (b *Budget) SetShare(bytes int64) {
	size := b.size.Load()
	share := min(max(bytes, 1), size)
	if b.limit.Swap(share) != share {
		b.blocks.yield(1 - float64(share)/float64(size))
	}
}

// MemoryBytes returns the memory that all stores use, and the limit or the share.
func (b *Budget) MemoryBytes() (used, limit int64) { return b.used.total(), b.limit.Load() }

// operatorBytes is about what an operator needs besides its tables: write buffers, and batches on their way.
const operatorBytes = 4 << 20

// tableBytes returns the part of the budget that is left by the block cache, the indexes of files, and the buffers of
// all operators but one.
func (b *Budget) tableBytes() float64 {
	limit := b.limit.Load()
	taken := min(max(b.operators.Load()-1, 0)*operatorBytes, limit/4)
	if b.reading.Load() {
		taken += limit / 4
	}
	return float64(limit - taken - min(b.blocks.displaced.Load(), limit/3))
}

// freeBytes returns the part of tableBytes that is neither in use nor slack. It can be negative.
func (b *Budget) freeBytes() float64 {
	return b.tableBytes() - float64(b.used.total()+b.used[slack].Load())
}

func (b *Budget) share(operator string) *usage {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.shares[operator] == nil {
		b.shares[operator] = new(usage)
		b.operators.Add(1)
	}
	return b.shares[operator]
}

// enroll makes a task one of those that evict, or no longer.
func (b *Budget) enroll(t *Task, member bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.tasks[t] = true
	if !member {
		delete(b.tasks, t)
	}
}

// evictionLevel returns what a task may keep cached, if it must evict. Tasks do so at different moments,
// so the first one that finds memory short begins a round in which each has its turn.
func (b *Budget) evictionLevel(t *Task) (keep int64, due bool) {
	if t.round == b.round.Load() && !t.OverBudget() {
		return 0, false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if t.round == b.round.Load() || b.limit.Load() == 0 {
		b.level = b.fairLevel()
		b.round.Add(1)
	}
	t.round = b.round.Load()
	return b.level, true
}

// fairLevel returns the size to which the largest tasks must shrink, so that all together reach the low
// water mark. Small tasks thus stay in memory.
func (b *Budget) fairLevel() int64 {
	limit := b.limit.Load()
	room := max(int64(lowWater*b.tableBytes())-b.used.pinned()-b.used[filters].Load(), limit/8)
	var sizes []int64
	for t := range b.tasks {
		sizes = append(sizes, t.used[cached].Load())
	}
	slices.Sort(sizes)
	for i, size := range sizes {
		if share := room / int64(len(sizes)-i); size > share {
			return share
		}
		room -= size
	}
	return limit
}

// check returns an error if memory of a kind may not grow to what it is.
func (b *Budget) check(operator string, h holding, overdraws bool) error {
	switch used, limit := b.used.total(), b.size.Load(); {
	case h == resident && limit > 0 && b.used[resident].Load() > max(limit, leastResident):
		return b.exceeded(operator, "the tables of custom operators, which cannot spill, take", b.used[resident].Load(), limit, "open them with View.Paged")
	case used > 2*limit+overdraft && !overdraws:
		return b.exceeded(operator, "what one epoch needs at once, which cannot spill, takes", used, 2*limit+overdraft, "let one row or window change fewer others")
	}
	return nil
}

// exceeded returns the error for a write of an operator. It also names the largest operator,
// since the write that meets the limit can be any.
func (b *Budget) exceeded(operator, what string, used, most int64, remedy string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	largest := slices.MaxFunc(slices.Sorted(maps.Keys(b.shares)), func(x, y string) int {
		return cmp.Compare(b.shares[x].total(), b.shares[y].total())
	})
	return fmt.Errorf("operator %s: %w: %s %d MiB of at most %d MiB, and operator %s holds %d MiB; raise options.state_memory above %d MiB, or %s",
		operator, ErrMemory, what, used>>20, most>>20, largest, b.shares[largest].total()>>20, b.size.Load()>>20, remedy)
}

// charge adds bytes to the memory in use. It never fails while state is loaded, restored or
// decoded: state that once fit must load again, although it is briefly held twice.
func (v *View) charge(h holding, bytes int64) error {
	v.uncharge(h, -bytes)
	if bytes <= 0 || v.task.restoring {
		return nil
	}
	return v.task.budget.check(v.operator, h, v.task.overdraws)
}

func (v *View) uncharge(h holding, bytes int64) {
	v.used[h] -= bytes
	v.task.used[h].Add(-bytes)
	v.share[h].Add(-bytes)
	v.task.budget.used[h].Add(-bytes)
}

func (v *View) unchargeAll() {
	for h := range holdings {
		v.uncharge(h, v.used[h])
	}
}

// OverBudget reports whether the memory budget is nearly exhausted. The caller should end the epoch,
// which frees undo lists and closed windows, and call Evict.
func (t *Task) OverBudget() bool {
	return float64(t.budget.used.total()) > highWater*t.budget.tableBytes()
}

// Pressed reports whether the operator should free what it holds through Charge and Scratch: memory
// that cannot be evicted takes half of the budget, and the operator has at least an even share of it.
func (v *View) Pressed() bool {
	b := v.task.budget
	pinned, limit := b.used.pinned(), b.limit.Load()
	return limit == 0 || pinned > limit/2 && v.share.pinned()*b.operators.Load() >= pinned
}

// HasRoom reports whether the operator could hold that many more bytes through Charge and Scratch
// without being Pressed. It reserves nothing.
func (v *View) HasRoom(bytes int64) bool {
	b := v.task.budget
	return b.used.pinned()+bytes < b.limit.Load()/2
}

// Overdraw lets the task's epochs take any amount of memory, for input that cannot be shortened. The tables
// of View.Tables must still fit the budget, since no shorter epoch would free them.
func (t *Task) Overdraw() { t.overdraws = true }

// LimitEpoch adds a condition to View.EpochFull, such as the size of the transaction.
func (t *Task) LimitEpoch(full func() bool) { t.full = full }

// EpochFull reports whether the open epoch has reached its limits. An operator that has much to emit
// asks now and then, and continues in the next epoch; see operators.ErrUnfinished.
func (v *View) EpochFull() bool {
	t := v.task
	used, limit := t.budget.MemoryBytes()
	t.leastUsed = min(t.leastUsed, used) // ending the epoch frees only what it has added
	return limit == 0 || used > max(int64(t.budget.tableBytes()), t.leastUsed+limit/16) || t.full != nil && t.full()
}

// portion returns how many rows to handle at once: n, or very few under a budget of 0.
func (b *Budget) portion(n int) int {
	if b.limit.Load() == 0 {
		return 2
	}
	return n
}
