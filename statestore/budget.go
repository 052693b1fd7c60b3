package statestore

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// softLimit is the fraction of the budget above which OverBudget reports true.
const softLimit = 0.8

// Budget limits the live state of one or more stores together. Tables charge what they allocate
// when they grow, undo lists and indexes included. It may be used concurrently.
type Budget struct {
	limit int64
	used  atomic.Int64

	mu sync.Mutex
	// shares is guarded by mu: the part of used that each operator takes.
	shares map[string]*atomic.Int64
}

// NewBudget returns a budget of the given size.
func NewBudget(limitBytes int64) *Budget {
	return &Budget{limit: limitBytes, shares: map[string]*atomic.Int64{}}
}

// MemoryBytes returns the memory that all stores use, and the limit.
func (b *Budget) MemoryBytes() (used, limit int64) { return b.used.Load(), b.limit }

func (b *Budget) share(operator string) *atomic.Int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.shares[operator] == nil {
		b.shares[operator] = new(atomic.Int64)
	}
	return b.shares[operator]
}

// exceeded returns the error for a write of an operator. It also names the largest operator,
// since the write that meets the limit can be any.
func (b *Budget) exceeded(operator string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	largest := slices.MaxFunc(slices.Sorted(maps.Keys(b.shares)), func(x, y string) int {
		return cmp.Compare(b.shares[x].Load(), b.shares[y].Load())
	})
	return fmt.Errorf("operator %s: %w: live state takes %d MiB and may take %d MiB, and operator %s holds %d MiB of it; raise options.state_memory, or narrow that operator's windows or key",
		operator, ErrMemory, b.used.Load()>>20, b.limit>>20, largest, b.shares[largest].Load()>>20)
}

// charge adds bytes to the memory in use. It never fails while state is loaded, restored or
// decoded: state that once fit must load again, although it is briefly held twice.
func (v *View) charge(bytes int64) error {
	v.uncharge(-bytes)
	if b := v.task.store.budget; bytes > 0 && b.used.Load() > b.limit && !v.task.restoring {
		return b.exceeded(v.operator)
	}
	return nil
}

func (v *View) uncharge(bytes int64) {
	v.size -= bytes
	v.task.charged -= bytes
	v.share.Add(-bytes)
	v.task.store.budget.used.Add(-bytes)
}

// OverBudget reports whether the store's memory budget is nearly exhausted. The caller
// should end the epoch, which frees undo lists and closed windows, and checkpoint,
// which frees removed keys. Beyond the budget, writes fail with ErrMemory.
func (t *Task) OverBudget() bool {
	used, limit := t.store.budget.MemoryBytes()
	return float64(used) > softLimit*float64(limit)
}

// dropSpares frees the memory pooled for new windows.
func (t *Task) dropSpares() {
	for _, v := range t.views {
		for _, ts := range v.spaces {
			for _, spare := range ts.spare {
				v.uncharge(spare.size)
			}
			ts.spare, ts.large = nil, 0
		}
	}
}
