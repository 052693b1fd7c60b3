package state

import (
	"errors"
	"path"
	"strconv"

	"github.com/millrace/millrace/statestore"
)

// temporaryDir holds what a rebuild or a refresh spills. No node can have its name.
const temporaryDir = ".temporary"

// TemporaryDir returns the name of a new directory, which RemoveTemporary removes.
func (b *Backend) TemporaryDir() string {
	b.temporaries++
	return path.Join(b.Dir, temporaryDir, strconv.Itoa(b.temporaries))
}

// NewBag returns a bag that spills to a temporary directory, beyond an eighth of the budget.
func (b *Backend) NewBag() *statestore.Bag {
	return statestore.NewBag(statestore.Options{
		FS: b.FS, Dir: b.TemporaryDir(), Logger: b.Logger, MemoryBytes: b.Plan.Graph.Options.StateMemory / 8, MemTableBytes: b.memTableBytes(),
	})
}

// Discard closes the stores of a backend whose directory is temporary, and removes that.
func (b *Backend) Discard() error { return errors.Join(b.Close(), b.FS.RemoveAll(b.Dir)) }

// RemoveTemporary removes all temporary directories, also those that a crash has left. None may be
// in use. It does nothing unless the stores are open, since their locks keep other processes out.
func (b *Backend) RemoveTemporary() error {
	if len(b.states) == 0 {
		return nil
	}
	return b.FS.RemoveAll(path.Join(b.Dir, temporaryDir))
}
