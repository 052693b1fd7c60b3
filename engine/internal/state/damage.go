package state

import (
	"errors"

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

// setBroken makes the next hold reopen the stores. All holders must let go before that.
func (s *Stores) setBroken(cause error) { s.broken.CompareAndSwap(nil, &cause) }

// noteDamage returns err, unless it is about damage, which reopening the stores mends.
func (s *Stores) noteDamage(err error) error {
	if !errors.Is(err, statestore.ErrDamaged) {
		return err
	}
	s.setBroken(err)
	return nil
}

// Err returns why all holders must let go, or nil.
func (s *Stores) Err() error {
	if cause := s.broken.Load(); cause != nil {
		return *cause
	}
	return nil
}
