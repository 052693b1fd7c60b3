package shard

import (
	"cmp"
	"context"
	"errors"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/dataflow"
)

// finishSteps takes the steps that the last committed epoch has left, of operators or of a closing, in a
// generation that reads nothing. It returns ErrStopped if the run ends before they are done.
func (s *Shard) finishSteps(ctx context.Context) error {
	if s.Spread() || !s.Unfinished() && !s.Last.Closing { // a shard among others takes its steps in ordinary epochs
		return nil
	}
	s.Logger.Info("emitting the rest of the results that were due, before any input is read")
	if s.Last.Closing {
		if err := s.State.CheckpointAll(); err != nil { // see endInput
			return err
		}
	}
	g, _, err := s.newGeneration(ctx)
	if err != nil {
		return err
	}
	reached := map[*dsl.Node]dataflow.Reached{}
	for _, f := range s.Plan.Stages {
		if u, ok := s.Last.Unfinished[s.Last.StableName(f.Head)]; ok {
			reached[f.Head] = dataflow.Reached{Watermark: u.Watermark, Tables: u.Tables, Loaded: u.Loaded}
		}
	}
	g.Finish(reached)
	if s.Last.Closing {
		g.Throttle(false) // see endInput
		s.beginClosing()
		g.Run()
		err = s.runClosing(ctx, g)
	} else {
		s.Reads.Open(s.Index, g.Readers(), s.Last.Number.Load, s.tenure.Doubtful)
		g.Run()
		for done := false; s.Unfinished() && !done && err == nil; {
			done, err = s.runEpoch(ctx, g)
		}
		s.Reads.Close(s.Index)
	}
	if err := s.endGeneration(g, err); err != nil || s.stopped(ctx) {
		return cmp.Or(err, ErrStopped)
	}
	if s.owned {
		s.State.Abort() // returns the memory of the generation's operators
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
func (s *Shard) Unfinished() bool { return len(s.Last.Unfinished) > 0 }
