package shard

import (
	"cmp"
	"context"
	"slices"

	"github.com/millrace/millrace/engine/internal/access"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
)

// A guest is a shard that a command, such as a rewind, uses to do a worker's job without joining the group.

// CheckForCommand is CheckCluster for a command. A command must also be allowed to write the status topic, through which it
// holds the workers, and to read the sinks' topics that are listed in read.
func (s *Shard) CheckForCommand(ctx context.Context, read []string) error {
	err := s.CheckCluster(ctx)
	if err != nil && !is[*access.RightsMissing](err) {
		return err
	}
	topics := slices.DeleteFunc(s.Plan.Topics(), func(t plan.Topic) bool { return t.Trims }) // see CheckCluster
	for i, t := range topics {
		topics[i].Reads = t.Reads || slices.Contains(read, t.Name)
	}
	if err = cmp.Or(s.Rights.check(ctx, s.Rights.needsOf(append(topics, plan.Compacted(s.Plan.StatusTopic())))), err); err != nil {
		return err
	}
	return s.Rights.checkMembership(ctx)
}

// FenceAsCommand is Fence for a command that does not join the group. A worker that takes over later fences the command
// in turn.
func (s *Shard) FenceAsCommand(ctx context.Context) error {
	s.points.guest = true
	outside := &client.Generation{GroupMeta: client.GroupMeta{Group: s.Plan.Graph.Name, Generation: -1}}
	return s.Fence(ctx, nil, membership.NewLease(outside))
}
