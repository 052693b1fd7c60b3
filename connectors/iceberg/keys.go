package iceberg

import (
	"cmp"
	"context"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/iceberg/internal/catalog"
	"github.com/millrace/millrace/connectors/iceberg/internal/table"
	"github.com/millrace/millrace/operators/columnar"
)

// listKeys implements connectors.OutboxPlan.Keys. A table of changes also lists the keys that were deleted, for which
// a second delete does no harm. A key that the pipeline's types cannot hold is not of the sink's writing.
func (t *target) listKeys(ctx context.Context, env connectors.Env, emit func(*columnar.Batch) error) error {
	return t.visit(ctx, env, func(s *session, loaded *catalog.Table) error {
		if loaded == nil {
			return nil
		}
		b, err := t.inspect(loaded, t.knownFields(loaded, env))
		if err != nil {
			return err
		}
		keys := scan{fields: b.fields, columns: t.keyColumns(t.columns), zone: t.zone, lenient: true}
		listErr := s.eachFile(ctx, loaded, func(f table.DataFile) {
			if err == nil {
				err = s.readFile(ctx, f, keys, emit)
			}
		})
		return s.unlessOutdated(ctx, loaded, cmp.Or(err, listErr))
	})
}

// keyColumns returns those of the key. They can be null, as in a file that is older than one of them.
func (t *target) keyColumns(all *columnar.Schema) *columnar.Schema {
	columns := make([]columnar.Column, len(t.key))
	for i, at := range t.key {
		columns[i] = all.Columns[at]
		columns[i].Type.Nullable = true
	}
	key, _ := columnar.NewSchema(columns...) // the key has no duplicate
	return key
}

// keyEncoder keeps the memory of the keys that it returns.
type keyEncoder struct {
	encoder columnar.KeyEncoder
	keys    columnar.Keys
}

// encode returns the keys that some columns make, or with nil all of them.
func (e *keyEncoder) encode(b *columnar.Batch, columns []int) *columnar.Keys {
	if columns == nil {
		for i := range b.Cols {
			columns = append(columns, i)
		}
	}
	e.encoder.EncodeValues(b, columns, &e.keys)
	return &e.keys
}
