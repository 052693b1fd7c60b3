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

// SetDamagedAside releases the stores after cause, a statestore.ErrDamaged, so that the next take-over reopens them and
// restores the damaged store from the changelog. It returns cause if there have been more damages than stores since the
// last commit: a restored store was then damaged again, and another restore cannot help.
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

// Broken returns a channel that is closed when the stores must be reopened; Err then returns the reason. A shard that
// waits for another shard must also wait on this channel, since the other shard may be waiting for the stores.
func (s *Stores) Broken() <-chan struct{} { return s.breakage.Load().happened }

// breakage is the first reason to reopen the stores.
type breakage struct {
	once     sync.Once
	happened chan struct{}
	cause    error // set before happened is closed
}

func newBreakage() *breakage { return &breakage{happened: make(chan struct{})} }

// setBroken makes the next acquireHold reopen the stores. All current holders must release their holds before that.
func (s *Stores) setBroken(cause error) {
	b := s.breakage.Load()
	b.once.Do(func() {
		b.cause = cause
		close(b.happened)
	})
}

// reopenIfDamaged marks the stores for reopening and returns nil if err reports damage, which reopening repairs. It
// returns any other error unchanged.
func (s *Stores) reopenIfDamaged(err error) error {
	if !errors.Is(err, statestore.ErrDamaged) {
		return err
	}
	s.setBroken(err)
	return nil
}

// Err returns why the stores must be reopened, or nil. After an error, all holders must release their holds.
func (s *Stores) Err() error {
	if b := s.breakage.Load(); wait.Ready(b.happened) {
		return b.cause
	}
	return nil
}
