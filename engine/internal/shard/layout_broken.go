package shard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/internal/kafka/client"
)

// A layout is broken if its shards cannot reach a cut, for example because the exchange topic has lost records. It is
// then ended by force in two take-overs: the first marks it as broken, and the second gathers the shards.

// AfterBrokenLayout does the shard's part in ending a layout by force; see committed.BrokenLayout. It fails if rows
// would be lost, unless the policy accepts the loss. It returns the latest layout that the shard knows. The shard must
// then take over again.
func (s *Shard) AfterBrokenLayout(ctx context.Context, b *committed.BrokenLayout, policy committed.ResumePolicy) (*layout.Layout, error) {
	if err := s.checkTransactional(); err != nil {
		return b.Layout, err
	}
	if b.Layout.Broken == "" {
		err := s.markBroken(ctx, b, policy)
		if errors.Is(err, client.ErrFenced) { // another shard is marking the layout too
			err = nil
		}
		return b.Layout, err
	}
	if err := s.initShardIDs(ctx, 1, b.Layout.Shards); err != nil {
		return b.Layout, err
	}
	recovery, err := s.planLossyRecovery(ctx, s.Log, b, policy)
	if err != nil {
		return b.Layout, err
	}
	cut, offsets, err := recovery.Write(ctx, s.Log, s.txn.Log, s.Commits.Attempt)
	if err == nil {
		err = s.txn.Log.Commit(ctx, s.groupMeta(), offsets)
	}
	if err != nil {
		return b.Layout, fmt.Errorf("gather the shards: %w", err)
	}
	if len(recovery.Lost) == 0 && b.Cause != committed.Abandoned {
		s.Logger.Warn(b.Cause + "; no row was between them, so the pipeline continues and has lost nothing")
	}
	for _, l := range recovery.Lost {
		s.Progress.Lose(l.Node, monitor.LossInTransit, l.Rows, b.Cause+"; continuing without "+l.Text+", as far as no rebuild recovers them")
	}
	return cut, nil
}

// markBroken commits a record that marks the layout as broken. That cannot be undone, so markBroken first previews the
// recovery, and fails if the policy would refuse its loss.
func (s *Shard) markBroken(ctx context.Context, b *committed.BrokenLayout, policy committed.ResumePolicy) error {
	if _, err := s.planLossyRecovery(ctx, s.Log.Preview(), b, policy); err != nil {
		return err
	}
	if err := s.initWriter(ctx, s.shardID(0)); err != nil {
		return err
	}
	if err := s.Log.MarkBroken(ctx, s.txn.Log, b); err != nil {
		return err
	}
	return s.txn.Log.Commit(ctx, s.groupMeta(), nil)
}

// planLossyRecovery works out what ending the layout by force would lose. It fails if the policy refuses that loss.
func (s *Shard) planLossyRecovery(ctx context.Context, log *committed.Log, b *committed.BrokenLayout, policy committed.ResumePolicy) (*committed.LossyRecovery, error) {
	recovery, err := log.LossyRecovery(ctx, b)
	if err != nil {
		return nil, err
	}
	return recovery, recovery.Refusal(policy)
}

// layoutCheckEvery is how often a shard that waits for the other shards checks whether its layout has been superseded.
const layoutCheckEvery = time.Second

// layoutSuperseded reports whether the worker has seen that the shard's layout is broken or has ended.
func (s *Shard) layoutSuperseded() bool {
	return layout.Newer(s.Last.Layout, s.group.Layout()) != s.Last.Layout
}

// layoutBroken reports whether a failed epoch cannot be repeated in its layout. It disowns the shard in that case, and
// also if the log does not answer, so that a take-over follows.
func (s *Shard) layoutBroken(ctx context.Context) bool {
	if !s.Distributed() || s.stopped(ctx) {
		return false
	}
	ctx, cancel := s.UntilStopped(ctx)
	defer cancel()
	intact, err := s.Log.Intact(ctx, s.Last.Layout)
	if !intact {
		s.disown()
	}
	return !intact && err == nil
}
