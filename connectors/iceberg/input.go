package iceberg

import (
	"context"
	"errors"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/iceberg/internal/catalog"
	"github.com/millrace/millrace/operators/columnar"
)

// errHeldBack ends a delivery with a row that stops the run. The other rows wait with it, because the repeat of a
// delivery that was committed could not add that row.
var errHeldBack = errors.New("a rejected row holds the delivery back")

// input reads the rows of an outbox as the table stores them.
type input struct {
	target       *target
	delivery     connectors.Delivery
	binding      *binding
	lastSequence int64
	rejected     map[connectors.RowID]error // of the delivery's own rows
}

func (t *target) newInput(d connectors.Delivery, b *binding, loaded *catalog.Table) *input {
	return &input{t, d, b, loaded.LastSequence, map[connectors.RowID]error{}}
}

// each calls take with the rows that fit, for each batch at the offsets [from, to).
func (in *input) each(ctx context.Context, from, to int64, take func(b *columnar.Batch, offset int64) error) error {
	changes := in.target.newChangeLog(in.lastSequence)
	for b, err := range in.delivery.Read(ctx, from, to) {
		if err != nil {
			return err
		}
		if in.target.mode == changesMode {
			b.Batch = changes.rows(b.Batch)
		}
		stored := in.binding.convertRows(b.Batch, func(row int32, err error) {
			if b.Offset >= in.delivery.From {
				in.rejected[connectors.RowID{Offset: b.Offset, Row: row}] = err
			}
		})
		if in.delivery.Strict && len(in.rejected) > 0 {
			return errHeldBack
		}
		if stored.Len() == 0 {
			continue
		}
		if err := take(stored, b.Offset); err != nil {
			return err
		}
	}
	return nil
}
