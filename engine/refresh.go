package engine

import (
	"context"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/tablerows"
	"github.com/millrace/millrace/operators/columnar"
)

// refresh brings the sink of a table up to date after an edit, before any source is read.
type refresh struct {
	sink  *dsl.Node
	stale staleKeys
	// replays is set if the table cannot be scanned, so that a rebuild must compute its rows first.
	replays bool
	rows    *tablerows.Copy // that result
}

func (r *refresh) table() *dsl.Node { return plan.PathTo(r.sink.Inputs[0][0]).Origin }

// refreshSinks runs the refreshes that are left. It returns errStopped if the run was asked to end.
func (w *upgradeWork) refreshSinks(ctx context.Context, s *shard) error {
	for ; len(w.refreshes) > 0; w.refreshes = w.refreshes[1:] {
		r := w.refreshes[0]
		s.logger.Info("writing a table to its sink again", "sink", r.sink.Name)
		err := s.refreshSink(ctx, r.sink, r.stale, func(emit func(*columnar.Batch) error) error {
			if r.rows != nil {
				return r.rows.Scan(emit)
			}
			return scanTable(s.backend, r.table(), emit)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
