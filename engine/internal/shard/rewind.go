package shard

import (
	"cmp"
	"context"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/access"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/state"
	"github.com/millrace/millrace/log/client"
)

// CheckGuest is CheckCluster for a command, which must also be able to hold the workers, and to read some of the
// sinks' topics.
func (s *Shard) CheckGuest(ctx context.Context, read []string) error {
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

// FenceAsGuest is Fence for a command that does not join the group. A worker that takes over fences it in turn.
func (s *Shard) FenceAsGuest(ctx context.Context) error {
	outside := &client.Generation{GroupMeta: client.GroupMeta{Group: s.Plan.Graph.Name, Generation: -1}}
	return s.Fence(ctx, nil, membership.NewTenure(outside))
}

// Rewound is what a pipeline had at an earlier time, as a replay has computed it.
type Rewound struct {
	To       int64
	Replay   *Shard
	Computed []*dsl.Node           // the operators of the replay that have state
	Limit    func(*dsl.Node) int64 // the highest watermark that each could get
	Splits   []dataflow.SplitReport
}

// CommitRewind replaces all state and the sinks' ledgers. Only its last epoch moves the splits; any before it
// mark the rewind as unfinished.
func (s *Shard) CommitRewind(ctx context.Context, r Rewound) error {
	finish := func() error {
		if err := s.Last.EndRewind(s.txn.Log, r.Replay.Last, r.Limit); err != nil {
			return err
		}
		if err := s.noteMisses(r.Replay, r.Computed); err != nil {
			return err
		}
		return s.Commits.CommitState(ctx, r.Splits...)
	}
	if len(s.Plan.Stages) == 0 {
		return finish()
	}
	owners := []*dsl.Node{state.LedgerNode}
	for _, f := range s.Plan.Stages {
		owners = append(owners, f.Head)
	}
	s.Last.BeginRewind(r.To)
	return s.replaceState(ctx, owners, func(put committed.RecordFunc) error { return r.Replay.State.Entries(r.Computed, put) }, finish)
}
