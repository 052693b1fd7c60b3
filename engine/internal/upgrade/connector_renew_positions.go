package upgrade

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shard"
)

// renewal holds the positions that a rebuild or a rewind moves outside any topic. They commit with the state.
type renewal struct {
	last      *committed.Epoch
	stale     map[*dsl.Node]connectors.Verdict // the sources that were renewed; their verdicts end with that commit
	positions map[committed.SplitKey]dataflow.SplitReport
}

// renew asks stale sources for positions from which they can continue. They may replace what they have on the
// other side, so their verdicts are committed first, which fails if another worker has taken over.
func renew(ctx context.Context, s *shard.Shard, stale map[*dsl.Node]connectors.Verdict) (*renewal, error) {
	if err := s.CommitVerdicts(ctx, stale); err != nil {
		return nil, err
	}
	r := &renewal{s.Last, map[*dsl.Node]connectors.Verdict{}, map[committed.SplitKey]dataflow.SplitReport{}}
	return r, r.add(ctx, s, stale)
}

// addSnapshots renews the other tables of which a backfill takes a snapshot. It loads all holders of such a table, so
// none needs an earlier change, which could have values from before a migration.
func (r *renewal) addSnapshots(ctx context.Context, s *shard.Shard, g *backfillGraph) error {
	tables := map[*dsl.Node]connectors.Verdict{}
	for _, n := range snapshotsOf(g) {
		if _, renewed := r.stale[n]; !renewed && n.Source.Continuity != nil {
			tables[n] = connectors.Verdict{}
		}
	}
	return r.add(ctx, s, tables)
}

func (r *renewal) add(ctx context.Context, s *shard.Shard, sources map[*dsl.Node]connectors.Verdict) error {
	for _, f := range s.Plan.Sources {
		n := f.Head
		v, listed := sources[n]
		if !listed {
			continue
		}
		r.stale[n] = v
		err := r.move(n, func(_ string, position []byte) ([]byte, error) {
			return n.Source.Continuity.Renew(ctx, s.Connector(n).WithService(v), position)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// move passes each position of a source through a function, which returns nil to keep it.
func (r *renewal) move(n *dsl.Node, to func(split string, position []byte) ([]byte, error)) error {
	for split, position := range r.last.PositionsOf(n.Name) {
		key := committed.SplitKey{Source: n.Name, Split: split}
		if moved, ok := r.positions[key]; ok {
			position = moved.Position
		} else if position == nil {
			continue
		}
		next, err := to(split, position)
		if err != nil {
			return fmt.Errorf("source %s: %w", n.Name, err)
		}
		if next != nil {
			r.positions[key] = dataflow.SplitReport{Node: n, Split: connectors.Split{ID: split}, Position: next, Watermark: r.last.Position(n, split).WatermarkOrMin()}
		}
	}
	return nil
}

// bound makes a backfill read up to the moved positions, and so under their rules.
func (r *renewal) bound(b *backfill) {
	for key, moved := range r.positions {
		end := b.ends[key]
		end.Position = moved.Position
		b.ends[key] = end
	}
}

// followReplays moves each table to its new snapshot.
func (r *renewal) followReplays(b *backfill) error {
	for _, n := range b.graph.sources() {
		c := n.Source.Continuity
		if c == nil || c.Replayed == nil {
			continue
		}
		err := r.move(n, func(split string, position []byte) ([]byte, error) {
			if last := b.shard.Last.Position(n, split).Position; last != nil {
				return c.Replayed(position, last)
			}
			return nil, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// finish makes the next epoch that completes the state clear the verdicts. It returns the splits for that epoch.
func (r *renewal) finish() []dataflow.SplitReport {
	for n := range r.stale {
		r.last.SetOutsideVerdict(n, connectors.Verdict{})
	}
	return slices.Collect(maps.Values(r.positions))
}

// reportGaps adds the changes that the user has given up to the pipeline's losses, once that has committed.
func (r *renewal) reportGaps(progress *monitor.Progress) {
	for n, v := range r.stale {
		if v.Broken && !plan.ReadsAgain(n) {
			progress.Lose(n, "gap", 0, "continuing without the changes that are gone: "+v.Reason)
		}
	}
}
