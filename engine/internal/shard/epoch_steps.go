package shard

import (
	"cmp"
	"context"
	"errors"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/dataflow"
)

// Results that are too many for one transaction are emitted over several epochs, called steps.

// finishSteps runs the steps that the last committed epoch has left, whether of operators or of an end-of-input flush.
// It uses an execution that reads no input. It returns ErrStopped if the run ends before the steps are done.
func (s *Shard) finishSteps(ctx context.Context) error {
	flushing := s.Last.Operators.EndFlush || s.temporaryFlush.begun
	if s.Distributed() || !s.Unfinished() && !flushing { // a shard with peers runs its steps in ordinary epochs
		return nil
	}
	s.Logger.Info("emitting the rest of the results that were due, before any input is read")
	if flushing {
		if err := s.State.CheckpointAll(); err != nil { // see endInput
			return err
		}
	}
	ex, _, err := s.newExecution(ctx)
	if err != nil {
		return err
	}
	reached := map[*dsl.Node]dataflow.Reached{}
	for _, f := range s.Plan.Stages {
		if u, ok := s.Last.Operators.Unfinished[s.Last.Names.Of(f.Head)]; ok {
			reached[f.Head] = dataflow.Reached{Watermark: u.Watermark, Tables: u.Tables, Loaded: u.Loaded}
		}
	}
	ex.FinishSteps(reached)
	if flushing {
		ex.Throttle(false) // see endInput
		s.beginEndFlush()
		ex.Run()
		err = s.runEndFlush(ctx, ex)
	} else {
		s.Reads.Open(s.Index, ex.Readers(), s.Last.Number.Load, s.lease.Doubtful)
		ex.Run()
		for done := false; s.Unfinished() && !done && err == nil; {
			done, err = s.runEpoch(ctx, ex)
		}
		s.Reads.Close(s.Index)
	}
	if err := s.endExecution(ex, err); err != nil || s.stopped(ctx) {
		return cmp.Or(err, ErrStopped)
	}
	if s.owned {
		s.State.Abort() // returns the memory of the execution's operators
		return nil
	}
	restoring, cancel := s.UntilStopped(ctx)
	defer cancel()
	if err := s.Restore(restoring); !errors.Is(err, context.Canceled) || !s.stopped(ctx) {
		return err
	}
	return ErrStopped
}

// Unfinished reports whether the last committed epoch has left steps of an operator.
func (s *Shard) Unfinished() bool { return len(s.Last.Operators.Unfinished) > 0 }
