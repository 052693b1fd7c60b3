package upgrade

import (
	"context"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/engine/internal/tablerows"
	"github.com/millrace/millrace/operators/columnar"
)

// refresh brings the sink of a table up to date after an edit, before any source is read.
type refresh struct {
	sink  *dsl.Node
	stale shard.StaleKeys
	// replays is set if the table cannot be scanned, so that a rebuild must compute its rows first.
	replays bool
	rows    *tablerows.Copy // that result
}

func (r *refresh) table() *dsl.Node { return plan.PathTo(r.sink.Inputs[0][0]).Origin }

// Refresh runs the refreshes that are left. It returns ErrStopped if the run was asked to end.
func (w *Work) Refresh(ctx context.Context, s *shard.Shard) error {
	for ; len(w.refreshes) > 0; w.refreshes = w.refreshes[1:] {
		r := w.refreshes[0]
		s.Logger.Info("writing a table to its sink again", "sink", r.sink.Name)
		err := s.RefreshSink(ctx, r.sink, r.stale, func(emit func(*columnar.Batch) error) error {
			if r.rows != nil {
				return r.rows.Scan(emit)
			}
			return dataflow.ScanTable(s.State, r.table(), emit)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
