package state

import (
	"errors"
	"fmt"
)

// An end-of-input flush that takes several epochs commits and evicts changes that never reach the changelog. So it
// works on a fork of the operators' stores, which is discarded afterwards. The ledgers are not forked.

// Fork forks the operators' stores. Tasks must be paused, and the backend must have all partitions.
func (b *Backend) Fork() error {
	for _, f := range b.Plan.Stages {
		if err := b.states[f.Head].store.Fork(); err != nil {
			return fmt.Errorf("operator %s: %w", f.Head.Name, err)
		}
	}
	return nil
}

// EndFork discards the operators' state, in memory and on the forks, and loads the checkpoints from before the fork. It
// reports whether all of those checkpoints belong to the given epoch. Otherwise the caller must call Load.
func (b *Backend) EndFork(epoch uint64) (loaded bool, err error) {
	for _, f := range b.Plan.Stages {
		k := b.states[f.Head]
		k.release()
		err = errors.Join(err, b.stores().discard(k.name))
	}
	b.loaded = false
	reopened, failed := b.openStores()
	if err = errors.Join(err, failed); err != nil {
		b.Release()
		return false, fmt.Errorf("return from the fork of the state: %w", err)
	}
	for _, f := range b.Plan.Stages {
		b.states[f.Head] = reopened[f.Head]
	}
	for _, f := range b.Plan.Stages {
		k := b.states[f.Head]
		if err := b.makeTasks(k); err != nil {
			return false, fmt.Errorf("load state of operator %s: %w", f.Head.Name, err)
		}
		for partition, task := range k.owner {
			if at, ok := k.tasks[task].Position(int32(partition)); !ok || at.Epoch != epoch {
				return false, nil
			}
		}
	}
	b.loaded = true
	return true, nil
}
