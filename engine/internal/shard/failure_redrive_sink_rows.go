package shard

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/redrive"
)

// redriveBatchRows is how many rejected rows are decoded at once.
const redriveBatchRows = 1024

// redriveRows reprocesses the dead letters of rows that a remote sink has rejected: it appends the rows to that sink's
// outbox again. It runs after a barrier, and the outcomes commit with that epoch.
func (s *Shard) redriveRows(ctx context.Context, acks *dataflow.Acks) error {
	if len(s.redriver.rows) == 0 || s.pause.on {
		return nil
	}
	for sink, entries := range s.redriver.rows {
		w, err := s.Outboxes.NewWriter(sink)
		if err != nil {
			return err
		}
		if err := errors.Join(s.appendRows(ctx, sink, w, entries), w.Close()); err != nil {
			return fmt.Errorf("sink %s: reprocess rejected rows: %w", sink.Name, err)
		}
		acks.Entered = append(acks.Entered, entries...)
	}
	s.redriver.rows = nil // after an abort, the next execution reads them again
	return nil
}

func (s *Shard) appendRows(ctx context.Context, sink *dsl.Node, w connectors.LogSink, entries []*redrive.Entry) error {
	decoders, out := redrive.RowDecoders{}, s.txn.NewWriter(ctx)
	for some := range slices.Chunk(entries, redriveBatchRows) {
		var decoded []*redrive.Entry
		for _, e := range some {
			if err := decoders.Decode(sink, e.Record.Value); err != nil {
				e.Refuse(err.Error())
			} else {
				decoded = append(decoded, e)
			}
		}
		if len(decoded) == 0 {
			continue
		}
		refuse := func(row int32, err error) { decoded[row].Refuse(s.Plan.Graph.Hide(err.Error())) }
		if err := w.Write(decoders[sink].Flush(), out, refuse); err != nil {
			return err
		}
	}
	return nil
}
