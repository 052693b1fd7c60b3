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

// renewal holds the new positions that a rebuild or a rewind gives to sources which read no topic. The positions are
// committed together with the new state.
type renewal struct {
	last      *committed.Epoch
	stale     map[*dsl.Node]connectors.Verdict // the renewed sources, whose verdicts that commit clears
	positions map[committed.SplitKey]dataflow.SplitReport
}

// renew asks stale sources for positions from which they can continue. A source may replace what it has created in the
// external system. So renew first commits the verdicts, which fails if another worker has taken over.
func renew(ctx context.Context, s *shard.Shard, stale map[*dsl.Node]connectors.Verdict) (*renewal, error) {
	if err := s.CommitVerdicts(ctx, stale); err != nil {
		return nil, err
	}
	r := &renewal{s.Last, map[*dsl.Node]connectors.Verdict{}, map[committed.SplitKey]dataflow.SplitReport{}}
	return r, r.add(ctx, s, stale)
}

// addSnapshots also renews the table sources that are not stale, but of which the backfill takes a snapshot. The
// backfill loads every operator that holds rows of such a table, so no operator needs an earlier change, which could
// have values from before a migration.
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

// move passes each position of a source to the function to, which returns the new position, or nil to keep the
// position.
func (r *renewal) move(n *dsl.Node, to func(split string, position []byte) ([]byte, error)) error {
	for split, position := range r.last.Positions.Of(n.Name) {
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
			r.positions[key] = dataflow.SplitReport{Node: n, Split: connectors.Split{ID: split}, Position: next, Watermark: r.last.Positions.At(n, split).WatermarkOrMin()}
		}
	}
	return nil
}

// bound makes a backfill end at the renewed positions, so that the sources also read rows as those positions prescribe.
func (r *renewal) bound(b *backfill) {
	for key, moved := range r.positions {
		end := b.ends[key]
		end.Position = moved.Position
		b.ends[key] = end
	}
}

// followReplays moves the position of each table source to the snapshot that the backfill has read.
func (r *renewal) followReplays(b *backfill) error {
	for _, n := range b.graph.sources() {
		c := n.Source.Continuity
		if c == nil || c.Replayed == nil {
			continue
		}
		err := r.move(n, func(split string, position []byte) ([]byte, error) {
			if last := b.shard.Last.Positions.At(n, split).Position; last != nil {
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

// finish makes the next epoch that completes the state clear the verdicts on the renewed sources. It returns the moved
// splits, which that epoch must commit.
func (r *renewal) finish() []dataflow.SplitReport {
	for n := range r.stale {
		r.last.Verdicts.SetOutside(n, connectors.Verdict{})
	}
	return slices.Collect(maps.Values(r.positions))
}

// reportGaps reports as losses the changes that --accept-gap has skipped. Call it after the new positions are
// committed.
func (r *renewal) reportGaps(progress *monitor.Progress) {
	for n, v := range r.stale {
		if v.Broken && !plan.ReadsAgain(n) {
			progress.Lose(n, "gap", 0, "continuing without the changes that are gone: "+v.Reason)
		}
	}
}
