package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/shard"
)

// Rebuild recomputes the state of some operators from the input that was already read.
//
// Rewinding the pipeline would make other operators count that input twice and sinks receive
// duplicates. Instead a second pipeline, the replay, runs only the upstream subgraph, with its
// own state and with its output discarded. It stops exactly at the committed positions and
// watermarks, so its state is what the new version would have had there. If the windows differ,
// it holds back results that the old version has not emitted.
//
// One epoch, which moves no position, then replaces the old state and records which sinks must be
// refreshed (see refresh.go). After a crash before that
// commit, the next run restarts the rebuild. (To rebuild while the old version is running, a
// replay would have to catch up with it repeatedly before replacing the state.)
func (w *Work) Rebuild(ctx context.Context, s *shard.Shard) error {
	operators := slices.Clone(w.rebuilding)
	for _, r := range w.refreshes {
		if r.replays && !slices.Contains(operators, r.table()) {
			operators = append(operators, r.table()) // only for its rows; its state stays
		}
	}
	reloaded := slices.DeleteFunc(w.reloading, func(n *dsl.Node) bool { return slices.Contains(operators, n) })
	w.rebuilding, w.reloading = append(w.rebuilding, reloaded...), nil
	if len(operators)+len(reloaded) == 0 {
		return nil
	}
	var names []string
	for _, n := range slices.Concat(operators, reloaded) {
		names = append(names, n.Name)
	}
	s.Logger.Info("reading the input again to rebuild state", "operators", names)
	s.Progress.Life.Set(monitor.StatusRebuilding, "")
	began := time.Now()
	r, err := openReplay(ctx, s, w, newReplayGraph(s.Plan.Graph, operators, reloaded))
	if err != nil {
		return err
	}
	s.Progress.Replay.Store(r.shard.Progress)
	if err = r.shard.Replay(ctx, r.splits, r.bound); err == nil && len(w.rebuilding) > 0 {
		var computed []*dsl.Node
		for _, n := range w.rebuilding {
			computed = append(computed, r.graph.node(n))
		}
		err = s.ReplaceState(ctx, w.rebuilding, func(put committed.RecordFunc) error { return r.shard.State.Entries(computed, put) })
	}
	s.Progress.Replay.Store(nil)
	if err = errors.Join(err, r.shard.State.Close()); err != nil {
		return fmt.Errorf("rebuild state: %w", err)
	}
	s.Logger.Info("state has been rebuilt", "operators", names, "rows", r.shard.Progress.RowsIn.Load(), "took", time.Since(began))
	s.Progress.Life.Set(monitor.StatusRestoring, "")
	return nil
}
