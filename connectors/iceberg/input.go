package iceberg

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/iceberg/internal/catalog"
	"github.com/millrace/millrace/connectors/internal/flat"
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
	listing      bool                       // a rejected row does not end each
	replaced     bool                       // no row that is rejected is the last change of its key
}

func (t *target) newInput(d connectors.Delivery, b *binding, loaded *catalog.Table) *input {
	return &input{target: t, delivery: d, binding: b, lastSequence: loaded.LastSequence, rejected: map[connectors.RowID]error{}}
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
			absent := in.onlyLastCounts() && isDelete(b.Batch, row) // the table cannot have a row with that key
			if b.Offset >= in.delivery.From && !in.replaced && !absent {
				in.rejected[connectors.RowID{Offset: b.Offset, Row: row}] = err
			}
		})
		if in.delivery.Strict && len(in.rejected) > 0 && !in.listing {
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

// onlyLastCounts reports whether a rejected row is none if a later change replaces it.
func (in *input) onlyLastCounts() bool { return in.delivery.Strict && in.target.mode == mirrorMode }

// findRejected sets the rejected rows of the whole delivery.
func (in *input) findRejected(ctx context.Context) error {
	all := *in
	all.listing = true
	err := all.each(ctx, in.delivery.From, in.delivery.To, func(*columnar.Batch, int64) error { return nil })
	if err != nil || !in.onlyLastCounts() {
		return err
	}
	replaced, err := flat.Replaced(ctx, in.delivery, in.target.key, slices.SortedFunc(maps.Keys(in.rejected), compareRows))
	maps.DeleteFunc(in.rejected, func(id connectors.RowID, _ error) bool { return replaced[id] })
	in.replaced = err == nil && len(in.rejected) == 0
	return err
}
