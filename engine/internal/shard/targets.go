package shard

import (
	"context"
	"errors"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// errTargetRecreated ends a generation so that a take-over writes a table to its topic again.
var errTargetRecreated = errors.New("the topic of a table's sink was deleted and created again")

// checkTargets returns errTargetRecreated if a table's topic has lost its rows that way.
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

// CheckSweeps fails if the pipeline may not read the topics of these sinks, as it must to delete their stale keys.
func (s *Shard) CheckSweeps(ctx context.Context, sinks []*dsl.Node) error {
	var topics []plan.Topic
	for _, n := range sinks {
		if n.Sink.Topic != "" {
			topics = append(topics, plan.Topic{Name: n.Sink.Topic, Reads: true})
		}
	}
	if topics == nil {
		return nil
	}
	needs := s.needsOf(topics)
	have, err := s.Client.TopicRights(ctx, needs.TopicNames()...)
	if err != nil {
		return err
	}
	return needs.CheckTopics(have)
}
