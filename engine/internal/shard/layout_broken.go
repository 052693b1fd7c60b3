package shard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/log/client"
)

// AfterBrokenLayout does the shard's part in ending a layout by force; see committed.BrokenLayout. It fails if that loses
// rows, unless the policy accepts that. It returns the latest layout that it knows, and the shard must take over again.
func (s *Shard) AfterBrokenLayout(ctx context.Context, b *committed.BrokenLayout, policy committed.ResumePolicy) (*layout.Layout, error) {
	if err := s.checkTransactional(); err != nil {
		return b.Layout, err
	}
	if b.Layout.Broken == "" {
		err := s.markBroken(ctx, b, policy)
		if errors.Is(err, client.ErrFenced) { // by another shard that does the same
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

// markBroken cannot be undone, so a run that would refuse the loss does not do it.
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

func (s *Shard) planLossyRecovery(ctx context.Context, log *committed.Log, b *committed.BrokenLayout, policy committed.ResumePolicy) (*committed.LossyRecovery, error) {
	recovery, err := log.LossyRecovery(ctx, b)
	if err != nil {
		return nil, err
	}
	return recovery, recovery.Refusal(policy)
}

// layoutCheckEvery is how often a shard that waits for the others looks whether they will never come.
const layoutCheckEvery = time.Second

// layoutSuperseded reports whether the shard's layout is known to be broken or over.
func (s *Shard) layoutSuperseded() bool {
	return layout.Newer(s.Last.Layout, s.group.Layout()) != s.Last.Layout
}

// layoutBroken reports whether a failed epoch cannot be repeated in its layout. If that is unknown, the shard
// must take over again too.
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
