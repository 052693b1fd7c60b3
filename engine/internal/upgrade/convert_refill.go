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
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
)

// A join of tables can store only the columns that are read; see operator.Narrower. If it needs other columns, as after
// an edit, it is refilled: a backfill gives it the same rows with those columns, from state alone. Unlike a rebuild, a
// refill changes no result. So it needs no flag, the operators and sinks downstream keep what they have, and the join
// keeps its verdict and its losses.

// planRefill plans the refill of an operator whose layout differs only in its columns. It returns why that is
// impossible, or "".
func planRefill(p *planner, s *OperatorState, layout *statelayout.Stored) string {
	n := s.node
	if layout == nil || s.Entries == 0 || layout.Equal(n.Op.StateLayout) || !sameRows(layout.Layout, n.Op.StateLayout) {
		return ""
	}
	graph := newBackfillGraph(inputs{plan: p.plan, oldState: p.oldState(), rebuilt: []*dsl.Node{n}, refilled: n}, nil)
	if len(graph.sources()) > 0 {
		return "its state lacks columns that are read now, and its tables no longer keep all their rows"
	}
	for _, c := range graph.copies {
		c.OnError.MaxRate = 0 // rows that fail now have failed before, when they were a smaller share
	}
	s.refill = graph
	return ""
}

// sameRows reports whether two layouts differ at most in the columns that a join stores.
func sameRows(a, b statelayout.Layout) bool { return a.Whole().Equal(b.Whole()) }

// refillFeed decides the feed of an input of the refilled join. If the join has stored all needed columns of that
// input, it keeps those rows, even if the operators upstream were edited.
func (in *inputs) refillFeed(input int) feed {
	if own := in.stored(in.refilled, input, operator.TableRows, operator.StreamRows); own != nil {
		return feed{supply: fromOwnState, rows: own}
	}
	return feed{}
}

// scheduleRefills adds the refills of the operators that get no new state in another way.
func (w *Work) scheduleRefills(found []OperatorState) {
	w.refills = map[*dsl.Node]*backfillGraph{}
	for _, s := range found {
		if s.refill != nil && !s.dropped && !slices.Contains(w.rebuilding, s.node) && !slices.Contains(w.reloading, s.node) {
			w.refills[s.node] = s.refill
		}
	}
}

// refill adds a join's state with its new columns to w.converted.
func (w *Work) refill(ctx context.Context, s *shard.Shard, n *dsl.Node) error {
	s.Progress.Life.Set(monitor.StatusRebuilding, "")
	began, graph := time.Now(), w.refills[n]
	b, err := openBackfill(ctx, s, w, &backfillPlan{graph: graph}, nil)
	if err != nil {
		return err
	}
	s.Progress.Backfill.Store(b.shard.Progress)
	defer s.Progress.Backfill.Store(nil)
	if err := b.shard.Backfill(ctx, b.splits, b.bound); err != nil {
		return fmt.Errorf("operator %s: refill its state from its tables: %w", n.Name, errors.Join(err, b.shard.State.Discard()))
	}
	to := &convertedState{node: n, as: graph.node(n), state: b.shard.State}
	w.converted = append(w.converted, to)
	s.Logger.Info("state has been refilled with the columns that are read", "operator", n.Name, "took", time.Since(began))
	s.Progress.Life.Set(monitor.StatusRestoring, "")
	return w.makeRoom(s, to)
}
