package shard

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// Connectors act on remote systems only during a leadership: from the end of a take-over until the worker can
// no longer be sure that it is the active one. An aborted epoch does not end the leadership.

// Env returns the environment of a running connector, with the services connectors.Ownership and connectorenv.Doubts.
func (s *Shard) Env(n *dsl.Node) connectors.Env {
	return s.Connector(n).WithService(s.Owner.Of(n)).WithService(doubtsOf{&s.doubts, n})
}

// beginLeadership begins a leadership and starts the deliveries to remote sinks, unless it has done so already. Only
// shard 0 leads.
func (s *Shard) beginLeadership(ctx context.Context) error {
	if s.Index != 0 {
		return nil
	}
	s.Owner.Begin(s.Last.UIDs())
	return s.Outboxes.Start(ctx, s.Last)
}

// endLeadership cancels the deliveries, and replaces the sources that have relied on the leadership. Other sources
// hold nothing beyond their readers. No task may be running.
func (s *Shard) endLeadership() error {
	users := s.Owner.End()
	if err := s.Outboxes.Stop(); err != nil {
		s.Logger.Warn("could not close a sink", "error", s.Plan.Graph.Hide(err.Error()))
	}
	for _, n := range s.Plan.Outboxes() {
		s.Progress.ForgetOutage(n)
	}
	var errs []error
	for _, n := range users {
		if src := s.Sources[n]; src != nil {
			s.Progress.ReplaceSource(n, nil)
			delete(s.Sources, n)
			if err := src.Close(); err != nil {
				s.Logger.Warn("could not close a source", "source", n.Name, "error", s.Plan.Graph.Hide(err.Error()))
			}
			errs = append(errs, s.openSource(n))
			s.Progress.ReplaceSource(n, s.Sources[n])
		}
	}
	return errors.Join(errs...)
}

func (s *Shard) openSource(n *dsl.Node) error {
	src, err := n.Source.New(s.withPacer(s.sourceEnv(n), n), plan.SourceColumns(n))
	if err != nil {
		return fmt.Errorf("open source %s: %w", n.Name, err)
	}
	s.Sources[n] = src
	return nil
}
