package state

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/statestore"
)

// StoresOptions configures Stores.
type StoresOptions struct {
	FS     vfs.FS
	Dir    string
	Plan   *plan.Plan
	Logger *slog.Logger
	Budget *statestore.Budget // default a new budget of options.state_memory
}

// Stores is a worker's state directory and memory budget, which its shards and its follower share. It has a
// store for each operator, with all state partitions. It may be used concurrently.
//
// Invariants:
//
//  1. A state partition has at most one holder. Only the holder has tasks for it, in any store.
//  2. A store is used only under a hold, and closed only while nobody else has a hold.
type Stores struct {
	options  StoresOptions
	budget   *statestore.Budget
	breakage atomic.Pointer[breakage] // of the stores that are open now

	// mu is also held while a store is opened or closed, since everyone else would have to wait for that.
	mu      sync.Mutex
	open    map[string]*store // by stable name
	slots   []slot            // by state partition
	changed chan struct{}     // closed at the next change of slots

	temporaries    int               // how many temporary directories have been named
	temporaryUsers map[*Backend]bool // the backends whose temporary directories may be in use
}

// store is an operator's database.
type store struct {
	*statestore.Store
	identity statestore.Identity
	flush    *flusher
}

// NewStores returns stores that are opened when they are first needed. The caller must Close them.
func NewStores(o StoresOptions) *Stores {
	if o.Plan.Temporary {
		o.FS = unsyncedFS{o.FS}
	}
	options := o.Plan.Graph.Options
	s := &Stores{
		options: o, budget: cmp.Or(o.Budget, statestore.NewBudget(options.StateMemory)), open: map[string]*store{},
		slots: make([]slot, options.StatePartitions), changed: make(chan struct{}), temporaryUsers: map[*Backend]bool{},
	}
	s.breakage.Store(newBreakage())
	return s
}

// Close flushes the checkpoints and closes the stores. A damaged store is set aside. All backends must be closed, and
// Follow must have returned. The stores can be used again afterwards.
func (s *Stores) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closeAll()
}

func (s *Stores) closeAll() error {
	var errs []error
	for name, st := range s.open {
		flushed := st.flush.close()
		if !s.options.Plan.Temporary {
			flushed = errors.Join(flushed, st.Flush())
		}
		if damage, ok := errors.AsType[*statestore.DiskError](flushed); ok && errors.Is(damage, statestore.ErrDamaged) {
			s.options.Logger.Warn("an operator's state is damaged on disk, and will be restored from the changelog", "operator", name, "error", damage)
			flushed = nil
		}
		if err := errors.Join(flushed, st.Close()); err != nil {
			errs = append(errs, fmt.Errorf("close state of operator %s: %w", name, err))
		}
	}
	clear(s.open)
	s.breakage.Store(newBreakage())
	return errors.Join(errs...)
}

// store returns the store with a stable name, which it opens if need be.
func (s *Stores) store(name string, identity statestore.Identity) (*store, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if st := s.open[name]; st != nil {
		return st, nil
	}
	o := s.options
	dir := path.Join(o.Dir, stateDirName(name))
	opened, err := statestore.Open(statestore.Options{
		FS: o.FS, Dir: dir, Logger: o.Logger, MemTableBytes: memTableBytes(o.Plan, s.limit()), Budget: s.budget, Identity: identity, Supersede: true,
		Lazy: o.Plan.Temporary,
	})
	if err != nil {
		return nil, err
	}
	s.open[name] = &store{Store: opened, identity: identity, flush: newFlusher(opened)}
	return s.open[name], nil
}

// discard closes a store without flushing it. The caller must hold all partitions.
func (s *Stores) discard(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.open[name]
	delete(s.open, name)
	return errors.Join(st.flush.close(), st.Close())
}

// limit returns the budget's present size.
func (s *Stores) limit() int64 {
	_, limit := s.budget.MemoryBytes()
	return limit
}

// memTableBytes returns the size of a store's write buffers. A store has up to four of them, which the budget does not
// count.
func memTableBytes(p *plan.Plan, budget int64) uint64 {
	budget = min(budget, p.Graph.Options.StateMemory)
	return uint64(min(max(budget/64/int64(max(len(p.Stages), 1)), 512<<10), 8<<20))
}
