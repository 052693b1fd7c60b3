package shard

import (
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/internal/kafka/client"
)

// RunOnce runs an open shard with empty temporary state, and discards what the shard writes to the log. It returns when
// the input or ctx ends, or at the first failure. The caller must close the state.
func (s *Shard) RunOnce(ctx context.Context) error {
	s.becomePrivate(&commit.DiscardLog{}, membership.NewLease(&client.Generation{}))
	s.stop = ctx.Done()
	if err := s.LoadEpoch(committed.NewRecorded()); err != nil {
		return err
	}
	if err := s.State.LoadCheckpoints(nil); err != nil {
		return err
	}
	for {
		if err := s.runWithoutAborts(ctx); !errors.Is(err, errSplitsChanged) {
			return err
		}
		s.State.Abort() // returns the memory of the execution's operators
	}
}

// runWithoutAborts runs one execution. When new splits appear, it finishes processing the rows that were read before it
// returns. Run would abort the epoch instead, and a sink could get a row twice.
func (s *Shard) runWithoutAborts(ctx context.Context) error {
	ex, splits, err := s.newExecution(ctx)
	if err != nil {
		return err
	}
	ex.Run()
	var changed error
	for looked := time.Now(); changed == nil || s.Unfinished(); {
		if changed == nil && !s.Plan.Graph.Bounded() && time.Since(looked) >= s.Plan.DiscoverEvery() {
			looked, changed = time.Now(), s.checkForChanges(ctx, splits)
			if changed != nil {
				ex.StopReading()
			}
		}
		if done, err := s.runEpoch(ctx, ex); done || err != nil {
			return s.endExecution(ex, err)
		}
	}
	return errors.Join(changed, ex.Stop())
}
