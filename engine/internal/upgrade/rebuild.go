package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shard"
)

// Rebuild recomputes the state of some operators from the input that was already read.
//
// Rewinding the pipeline would make other operators count that input twice and sinks receive duplicates. Instead a
// second pipeline, the backfill, runs only the upstream subgraph, with its own state and with its output discarded. It
// stops exactly at the committed positions and watermarks, so its state is what the new version would have had there.
// If the windows differ, it holds back results that the old version has not emitted.
//
// Epochs that move no position then write the new state beside the old. The last of these epochs switches to the new
// state, and records which sinks must be refreshed. After a crash before that commit, the next run restarts the
// rebuild. (To rebuild while the old version is running, a backfill would have to catch up with that version repeatedly
// before replacing the state.)
func (w *Work) Rebuild(ctx context.Context, s *shard.Shard) error {
	renewed, err := renew(ctx, s, w.renewing)
	if err == nil {
		err = w.convert(ctx, s)
	}
	if err == nil {
		err = w.rebuild(ctx, s, renewed)
	}
	err = errors.Join(err, w.discardConverted())
	if err == nil && w.backfill == nil && len(w.renewing) > 0 {
		s.Commits.Begin()
		err = s.Commits.CommitState(ctx, renewed.finish()...)
	}
	if err == nil {
		renewed.reportGaps(s.Progress)
	}
	for _, r := range w.refreshes {
		if err == nil && r.own != nil {
			err = w.run(ctx, s, r.own, []*refresh{r}, func(*backfill) {}, func(*backfill) error { return nil })
			r.own.record(nil, false)
		}
	}
	return err
}

// planBackfills completes the plans of the backfills that the work needs.
func (w *Work) planBackfills(ctx context.Context, p *planner) (err error) {
	w.reloading = without(w.reloading, w.rebuilding)
	for _, c := range w.conversions {
		if c.replay != nil {
			c.replay.complete(nil)
		}
	}
	var whole []*dsl.Node
	for _, r := range w.refreshes {
		if r.own != nil {
			r.own.complete([]*dsl.Node{r.table()})
		} else if r.backfills {
			whole = append(whole, r.table())
		}
	}
	if len(w.rebuilding)+len(w.reloading) == 0 {
		return nil
	}
	if w.backfill, err = p.planRebuild(ctx, w.rebuilding, w.reloading); err == nil {
		w.backfill.complete(whole)
	}
	return err
}

func (w *Work) rebuild(ctx context.Context, s *shard.Shard, renewed *renewal) error {
	store := storeOf(s)
	if w.backfill == nil && len(w.converted) > 0 {
		return store.replaceState(ctx, w.replacements(s.Last)...)
	}
	if w.backfill == nil {
		return nil
	}
	if err := renewed.addSnapshots(ctx, s, w.backfill.graph); err != nil {
		return err
	}
	collecting := slices.DeleteFunc(slices.Clone(w.refreshes), func(r *refresh) bool { return !r.backfills || r.own != nil })
	return w.run(ctx, s, w.backfill, collecting, renewed.bound, func(b *backfill) error {
		if err := renewed.followReplays(b); err != nil {
			return err
		}
		return store.replaceState(ctx, append(w.replacements(s.Last), store.rebuilt(w.backfill, b.shard, w.acceptGap, renewed.finish()))...)
	})
}

// run carries out a backfill, which also collects the tables for the given refreshes. It calls prepare before the
// backfill starts, and commit afterwards, unless input was deleted meanwhile or failed rows forbid it.
func (w *Work) run(ctx context.Context, s *shard.Shard, planned *backfillPlan, refreshes []*refresh, prepare func(*backfill), commit func(*backfill) error) error {
	var names []string
	for _, n := range slices.Concat(planned.graph.operators, planned.graph.listed) {
		names = append(names, n.Name)
		if plan.HasClockTimers(n) {
			s.Logger.Warn(timersRestart, "operator", n.Name)
		}
	}
	s.Logger.Info("reading the input again to rebuild state", "operators", names)
	s.Progress.Life.Set(monitor.StatusRebuilding, "")
	began := time.Now()
	b, err := openBackfill(ctx, s, w, planned, refreshes)
	if err != nil {
		return err
	}
	prepare(b)
	s.Progress.Backfill.Store(b.shard.Progress)
	var failed []*failedRows
	if err = w.replays.checkRead(ctx, planned.graph, b.shard.Backfill(ctx, b.splits, b.bound)); err == nil {
		failed, err = b.failedRows(ctx, s, w.acceptGap)
	}
	if err == nil {
		err = commit(b)
	}
	s.Progress.Backfill.Store(nil)
	if err = errors.Join(err, b.shard.State.Discard()); err != nil {
		return fmt.Errorf("rebuild state: %w", err)
	}
	reportFailedRows(s, failed)
	s.Logger.Info("state has been rebuilt", "operators", names, "rows", b.shard.Progress.RowsIn.Load(), "took", time.Since(began))
	s.Progress.Life.Set(monitor.StatusRestoring, "")
	return nil
}
