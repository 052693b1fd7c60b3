package state

import (
	"fmt"

	"github.com/millrace/millrace/statestore"
)

// CheckpointAll writes a whole checkpoint of the last committed epoch, and has it flushed. No task may be
// running or hold changes. Like an epoch that has nothing to commit, it takes the next number.
func (b *Backend) CheckpointAll() error {
	return b.checkpointAll(func(_ *keyedState, t *statestore.Task) map[int32]statestore.Position {
		return b.checkpointPositions(t, b.Last.Number.Load()+1)
	})
}

// checkpointAll writes the checkpoint of each task that has positions.
func (b *Backend) checkpointAll(positions func(*keyedState, *statestore.Task) map[int32]statestore.Position) error {
	// Until the loss of records has been committed, state restored without them would seem to cover it.
	if b.Plan.Graph.Options.Checkpoint == 0 || b.Last.Changelog.Renewed > b.Last.Number.Load() {
		return nil
	}
	for n, k := range b.states {
		for _, t := range k.tasks {
			if at := positions(k, t); at != nil {
				if err := t.Checkpoint(at); err != nil {
					return fmt.Errorf("operator %s: checkpoint: %w", n.Name, err)
				}
			}
		}
		k.flush.want.Notify()
	}
	return nil
}
