package upgrade

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

// checkWaitingRows fails if the backfill replays a stream through a lookup in which rows of that stream still wait. A replay
// cannot tell those rows from the others, so their results would come twice, or would miss the sinks. A stop leaves no such
// rows unless the table is out of reach, but a crash can.
func (w *Work) checkWaitingRows(ctx context.Context, s *shard.Shard, g *backfillGraph) error {
	for n := range g.feeds {
		if _, tables := s.Plan.LookupSources(n); tables == nil || !g.isRead(n) {
			continue
		}
		stream := 0
		if plan.IsTableInput(n, 0) {
			stream = 1
		}
		rows, count := g.stored(n, stream, operator.WaitingRows), 0
		if rows == nil {
			continue
		}
		if err := s.State.Load(ctx); err != nil {
			return err
		}
		err := rows.scan(presentState{s.State, w.converted}, func(b *columnar.Batch) error {
			count += b.Len()
			return ctx.Err()
		})
		s.State.Release()
		if err != nil {
			return fmt.Errorf("list the state of %s: %w", n.Name, err)
		}
		if count > 0 {
			return fmt.Errorf("operator %s: rows still wait for its table (%d), and a rebuild behind it would count them twice; nothing has changed: "+
				"run the previous file until the table's source has caught up, stop it with SIGTERM, and then run this file", n.Name, count)
		}
	}
	return nil
}
