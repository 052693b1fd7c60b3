package shard

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/millrace/millrace/engine/internal/access"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
)

// In a take-over, a worker fences the shard's last worker and continues from the last commit. This file has the stages
// in the order in which package engine calls them.

// CheckCluster ends the last leadership. It fails if the cluster lacks transactions, or the pipeline lacks ACLs.
func (s *Shard) CheckCluster(ctx context.Context) (err error) {
	if err := s.endLeadership(); err != nil {
		return err
	}
	if s.State.Cluster, err = s.Client.ClusterID(ctx); err != nil {
		return err
	}
	if !s.AtLeastOnce {
		if err := s.Client.CheckTransactions(ctx); errors.Is(err, client.ErrUnsupported) {
			return fmt.Errorf("exactly-once results need transactions: %w; to do without, and have a failure repeat rows and count them twice, run with --at-least-once", err)
		} else if err != nil {
			return err
		}
	}
	// The topic names of outboxes and intakes are only a guess until the last epoch is loaded. So missing ACLs on them
	// must not refuse the run, but they are listed if it is refused anyway.
	known := slices.DeleteFunc(s.Plan.Topics(), func(t plan.Topic) bool { return t.Trims })
	if err := s.Rights.check(ctx, s.Rights.needsOf(known)); !is[*access.RightsMissing](err) {
		return err
	}
	return s.Rights.check(ctx, s.Rights.needs())
}

// CreateTopics creates the missing topics, and opens the state directory. The stable names must be known.
func (s *Shard) CreateTopics(ctx context.Context) error {
	starts := !s.createdTopics && s.group != nil // a command leaves the rest to the workers
	if starts {
		if err := s.surveyAtStart(ctx); err != nil {
			return err
		}
	}
	if len(s.Plan.Outboxes())+len(s.Plan.Intakes()) > 0 {
		if err := s.Rights.check(ctx, s.Rights.needs()); err != nil {
			return err
		}
	}
	if err := s.Log.EnsureTopics(ctx, s.createdTopics); err != nil {
		return err
	}
	if starts {
		if err := s.createLaterTopics(ctx); err != nil {
			return err
		}
	}
	s.createdTopics = true
	return s.State.Attach(ctx)
}

// Attach replaces CheckCluster and CreateTopics for a shard other than 0, whose topics shard 0 has created.
func (s *Shard) Attach(ctx context.Context) (err error) {
	if s.State.Cluster == "" {
		if s.State.Cluster, err = s.Client.ClusterID(ctx); err != nil {
			return err
		}
	}
	return s.State.Attach(ctx)
}

// AwaitLayout is called while the worker is assigned the shard, but no layout includes the shard yet. It releases the
// shard's state partitions, unless they are parked, so that other shards or the standby can use them.
func (s *Shard) AwaitLayout() {
	if !s.cuts.parked {
		s.State.Release()
	}
}

// StandBy releases what only the active worker needs: the open transaction, the state in memory and the sources'
// resources.
func (s *Shard) StandBy(ctx context.Context) {
	s.Progress.StandBy()
	for _, n := range s.Plan.Outboxes() {
		s.Progress.Health(n).Backlog(-1) // only the active worker knows it
	}
	if s.txn.Log != nil {
		s.abandonTransaction(ctx) // an interrupted rebuild may have left a transaction open
	}
	s.State.Release()
	for _, source := range s.Sources {
		if idle, ok := source.(connector.StandbySource); ok {
			idle.StandBy()
		}
	}
}

// Fence makes the holder of a lease the only worker that can commit, and ends the previous worker's transaction.
func (s *Shard) Fence(ctx context.Context, assignment *membership.Assignment, l *membership.Lease) error {
	s.assignment = assignment
	s.lease = l
	s.Commits.Attempt = rand.Uint64()
	s.Progress.Life.Attempt(monitor.StatusRestoring)
	s.Progress.DiscardResults() // or the commit of a rebuild would show an abandoned epoch
	return s.openWriter(ctx)
}

// CommitMigration raises the pipeline to the present format, in one transaction. The shard must have just been fenced.
// found is the scan of a preview.
func (s *Shard) CommitMigration(ctx context.Context, found *committed.RecoveryScan) error {
	if err := s.commitTruncation(ctx, found); err != nil {
		return err
	}
	warnings, err := s.Log.WriteMigration(ctx, s.txn.Log)
	if err == nil {
		err = s.txn.Log.Commit(ctx, s.groupMeta(), nil)
	}
	if err != nil {
		return fmt.Errorf("migrate the pipeline's state: %w", err)
	}
	s.Logger.Info("the pipeline's state has been migrated, so the release that ran it before can no longer run it", "format", committed.Format)
	for _, text := range warnings {
		s.Logger.Warn(text)
	}
	return nil
}

// commitTruncation makes sure that the loss of the changelog's last records is found again after a crash.
func (s *Shard) commitTruncation(ctx context.Context, found *committed.RecoveryScan) error {
	if !found.Changelog.Truncated() {
		return nil
	}
	err := s.Log.WriteTruncation(s.txn.Log, found)
	if err == nil {
		err = s.txn.Log.Commit(ctx, s.groupMeta(), nil)
	}
	if err != nil {
		return fmt.Errorf("record what the changelog has lost: %w", err)
	}
	return nil
}

// LoadEpoch loads the record of the last committed epoch into Last, and selects the state partitions that its layout
// gives to this shard.
func (s *Shard) LoadEpoch(recorded *committed.Recorded) error {
	renamed, err := s.Last.Load(recorded)
	if err != nil {
		return err
	}
	s.counters.showTotals()
	s.doubts.drainReported() // the doubts concern epochs that were not committed
	s.ledgers.close()
	s.State.Partitions = nil
	if s.Distributed() {
		s.State.Partitions = layout.Partitions(s.Last.Layout.State, s.Index)
	}
	return s.State.AdoptEpoch(renamed)
}

// Resume sets the positions to what the recovery scan has found. Staged sinks then publish the output of the last
// committed epoch, and discard any later output. If the changelog has lost state that this worker's checkpoints still
// have, Resume writes the state to the changelog again.
func (s *Shard) Resume(ctx context.Context, found *committed.RecoveryScan) error {
	found.Resume.ReportMoved(s.Logger)
	for _, gap := range found.Resume.Gaps {
		s.Progress.Lose(gap.Node, "gap", gap.Rows, "continuing without unread records that are gone: "+gap.Text+"; raise the topic's retention, or min.compaction.lag.ms if it is compacted")
	}
	if err := s.commitTruncation(ctx, found); err != nil {
		return err
	}
	if err := s.Last.ResumeAt(found, s.State.ChangelogID); err != nil {
		return err
	}
	if err := s.State.Resume(found); err != nil {
		return err
	}
	if err := s.loadStamp(ctx); err != nil {
		return err
	}
	splits, err := s.Discover(ctx)
	if err != nil {
		return err
	}
	s.Last.LoadOffsets(&found.Resume)
	s.trackPositions(s.ownSplits(splits))
	s.Commits.Reset()
	if err := s.points.begin(ctx, found.Recorded.Epoch.AtMs); err != nil {
		return fmt.Errorf("find the ends of the sinks' topics: %w", err)
	}
	if s.Index == 0 {
		if err := s.Log.PrepareOutboxes(ctx, s.Last, found, s.FreshStart); err != nil {
			return err
		}
	}
	if err := s.sinks.Aborted(ctx); err != nil || !found.Changelog.Covered {
		return err
	}
	if err := s.State.Load(ctx); err != nil {
		return err
	}
	return s.rewriteChangelog(ctx, &found.Changelog)
}

// Restore loads the state, which completes the take-over.
func (s *Shard) Restore(ctx context.Context) error {
	err := s.State.Load(ctx)
	s.cuts.parked = false
	if err == nil {
		s.becomeOwner()
	}
	return err
}
