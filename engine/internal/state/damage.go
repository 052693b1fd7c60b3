package state

// damages counts how often a store was found damaged since an epoch last committed.
type damages struct {
	commits int64
	count   int
}

// SetDamagedAside closes the stores after cause, a statestore.ErrDamaged, so that the next take-over
// restores the damaged one from the changelog. It returns cause if that cannot help: the stores that
// were restored must have been damaged too.
func (b *Backend) SetDamagedAside(cause error) error {
	if commits := b.Progress.Commits.Load(); commits != b.damages.commits {
		b.damages = damages{commits: commits}
	}
	if b.damages.count++; b.damages.count > len(b.storeOwners()) {
		return cause
	}
	return b.Close()
}
