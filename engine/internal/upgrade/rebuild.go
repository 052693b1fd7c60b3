package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/shard"
)

// Rebuild recomputes the state of some operators from the input that was already read.
//
// Rewinding the pipeline would make other operators count that input twice and sinks receive
// duplicates. Instead a second pipeline, the backfill, runs only the upstream subgraph, with its
// own state and with its output discarded. It stops exactly at the committed positions and
// watermarks, so its state is what the new version would have had there. If the windows differ,
// it holds back results that the old version has not emitted.
//
// Epochs that move no position then write it beside the old state. The last switches to it, and records which sinks must be
// refreshed. After a crash before that commit, the next run restarts the rebuild. (To rebuild while
// the old version is running, a backfill would have to catch up with it repeatedly before replacing
// the state.)
func (w *Work) Rebuild(ctx context.Context, s *shard.Shard) error {
	renewed, err := renew(ctx, s, w.renewing)
	if err == nil {
		err = w.rebuild(ctx, s, renewed)
	}
	if err == nil && len(w.rebuilding) == 0 && len(w.renewing) > 0 {
		s.Commits.Begin()
		err = s.Commits.CommitState(ctx, renewed.finish()...)
	}
	if err == nil {
		renewed.reportGaps(s.Progress)
	}
	return err
}

func (w *Work) rebuild(ctx context.Context, s *shard.Shard, renewed *renewal) error {
	operators, listed := slices.Clone(w.rebuilding), []*dsl.Node(nil)
	for _, r := range w.refreshes {
		if r.backfills && !slices.Contains(operators, r.table()) {
			listed = append(listed, r.table())
		}
	}
	reloaded := slices.DeleteFunc(w.reloading, func(n *dsl.Node) bool { return slices.Contains(operators, n) })
	w.rebuilding, w.reloading = append(w.rebuilding, reloaded...), nil
	if len(operators)+len(reloaded)+len(listed) == 0 {
		return nil
	}
	var names []string
	for _, n := range slices.Concat(operators, reloaded, listed) {
		names = append(names, n.Name)
	}
	s.Logger.Info("reading the input again to rebuild state", "operators", names)
	s.Progress.Life.Set(monitor.StatusRebuilding, "")
	began := time.Now()
	r, err := openBackfill(ctx, s, w, newBackfillGraph(inputs{plan: s.Plan, oldState: w.old, rebuilt: operators, reloaded: reloaded}, listed))
	if err != nil {
		return err
	}
	renewed.moveOutdated(s.Plan, w.rebuilding)
	renewed.bound(r)
	s.Progress.Backfill.Store(r.shard.Progress)
	var failed []*failedRows
	if err = r.shard.Backfill(ctx, r.splits, r.bound); err == nil {
		failed, err = r.failedRows(ctx, s, w.acceptGap)
	}
	if err == nil {
		err = renewed.followReplays(r)
	}
	if err == nil && len(w.rebuilding) > 0 {
		err = storeOf(s).commitRebuild(ctx, w.rebuilding, r.shard, r.graph, renewed.finish())
	}
	s.Progress.Backfill.Store(nil)
	if err = errors.Join(err, r.shard.State.Discard()); err != nil {
		return fmt.Errorf("rebuild state: %w", err)
	}
	reportFailedRows(s, failed)
	s.Logger.Info("state has been rebuilt", "operators", names, "rows", r.shard.Progress.RowsIn.Load(), "took", time.Since(began))
	s.Progress.Life.Set(monitor.StatusRestoring, "")
	return nil
}
