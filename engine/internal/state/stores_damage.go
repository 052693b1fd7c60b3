package state

import (
	"errors"
	"sync"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/statestore"
)

// damages counts how often a store was found damaged since an epoch last committed.
type damages struct {
	commits int64
	count   int
}

// SetDamagedAside lets go of the stores after cause, a statestore.ErrDamaged, so that the next take-over
// reopens them and restores the damaged one from the changelog. It returns cause if that cannot help: the
// stores that were restored must have been damaged too.
func (b *Backend) SetDamagedAside(cause error) error {
	if commits := b.Progress.Commits.Load(); commits != b.damages.commits {
		b.damages = damages{commits: commits}
	}
	if b.damages.count++; b.damages.count > len(b.storeOwners()) {
		return cause
	}
	b.stores().setBroken(cause)
	return b.Close()
}

// Broken returns a channel that closes when the stores must be reopened, and then Err says why. A shard must
// not wait for another without it, since that one may be waiting for the stores.
func (s *Stores) Broken() <-chan struct{} { return s.breakage.Load().happened }

// breakage is the first reason to reopen the stores.
type breakage struct {
	once     sync.Once
	happened chan struct{}
	cause    error // set before happened is closed
}

func newBreakage() *breakage { return &breakage{happened: make(chan struct{})} }

// setBroken makes the next hold reopen the stores. All holders must let go before that.
func (s *Stores) setBroken(cause error) {
	b := s.breakage.Load()
	b.once.Do(func() {
		b.cause = cause
		close(b.happened)
	})
}

// reopenIfDamaged returns err, unless it is about damage, which reopening the stores mends.
func (s *Stores) reopenIfDamaged(err error) error {
	if !errors.Is(err, statestore.ErrDamaged) {
		return err
	}
	s.setBroken(err)
	return nil
}

// Err returns why all holders must let go, or nil.
func (s *Stores) Err() error {
	if b := s.breakage.Load(); wait.Ready(b.happened) {
		return b.cause
	}
	return nil
}
