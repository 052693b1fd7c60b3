package shard

import (
	"context"
	"errors"
)

// errTargetRecreated ends an execution so that a take-over writes a table to its topic again.
var errTargetRecreated = errors.New("the topic of a table's sink was deleted and created again")

// checkTargets returns errTargetRecreated if the topic of a table's sink was deleted and recreated, and so has lost the
// table's rows.
func (s *Shard) checkTargets(ctx context.Context) error {
	topic := s.Log.RecreatedTarget(ctx, s.Last)
	if topic == "" {
		return nil
	}
	if !s.cuts.needed {
		s.Logger.Warn(errTargetRecreated.Error()+"; writing the table to it again", "topic", topic)
	}
	return errTargetRecreated
}
