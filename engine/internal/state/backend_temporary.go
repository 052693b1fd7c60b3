package state

import (
	"errors"
	"path"
	"strconv"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/statestore"
)

// temporaryDir holds what a rebuild or a refresh spills. No node can have its name.
const temporaryDir = ".temporary"

// TemporaryDir returns the name of a new directory, which RemoveTemporary removes.
func (b *Backend) TemporaryDir() string {
	s := b.stores()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.temporaries++
	s.temporaryUsers[b] = true
	return path.Join(s.options.Dir, temporaryDir, strconv.Itoa(s.temporaries))
}

// NewBag returns a bag that spills to a temporary directory, beyond an eighth of the budget.
func (b *Backend) NewBag() *statestore.Bag {
	_, limit := b.Memory()
	return statestore.NewBag(statestore.Options{
		FS: b.FS, Dir: b.TemporaryDir(), Logger: b.Logger, MemoryBytes: limit / 8, MemTableBytes: memTableBytes(b.Plan, limit),
	})
}

// TemporaryBudget returns a budget for state that is built next to the worker's state. The process does not count this
// budget when it divides its memory among pipelines. So the budget caches no more than options.state_memory, or the
// worker's share if that is less. State that cannot spill to disk may take the larger of the two.
func (b *Backend) TemporaryBudget() *statestore.Budget {
	_, share := b.Memory()
	option := b.Plan.Graph.Options.StateMemory
	budget := statestore.NewBudget(max(share, option))
	budget.SetShare(min(share, option))
	return budget
}

// NewTemporary returns a backend in a temporary directory, with its own budget and a store for one operator. It has the
// same state partitions as b.
func (b *Backend) NewTemporary(n *dsl.Node) *Backend {
	o := b.Options
	o.FS, o.Dir = unsyncedFS{b.FS}, b.TemporaryDir()
	o.Stores, o.Budget = nil, b.TemporaryBudget()
	return &Backend{Options: o, Partitions: b.Partitions, only: n}
}

// LimitCache lowers the memory that a backend with its own budget may cache to bytes, and evicts the excess. No task may
// be running or have uncommitted changes.
func (b *Backend) LimitCache(bytes int64) error {
	b.stores().budget.SetShare(bytes)
	for _, k := range b.states {
		for _, t := range k.tasks {
			t.Commit() // so that the rows which the last epoch has used can be evicted too
			if err := t.Evict(); err != nil {
				return err
			}
		}
	}
	return nil
}

// Discard closes the stores of a backend whose directory is temporary, and removes the directory.
func (b *Backend) Discard() error { return errors.Join(b.Close(), b.FS.RemoveAll(b.Dir)) }

// RemoveTemporary removes all temporary directories, including any that a crash has left. The backend must have
// finished with its own. It does nothing while another backend has temporary directories. It also does nothing unless a
// store is open, since only the stores' locks keep other processes out.
func (b *Backend) RemoveTemporary() error {
	s := b.stores()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.temporaryUsers, b)
	if len(s.open) == 0 || len(s.temporaryUsers) > 0 {
		return nil
	}
	return s.options.FS.RemoveAll(path.Join(s.options.Dir, temporaryDir))
}

func (s *Stores) forgetTemporary(b *Backend) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.temporaryUsers, b)
}
