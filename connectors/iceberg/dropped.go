package iceberg

import (
	"cmp"
	"context"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors/iceberg/internal/catalog"
	"github.com/millrace/millrace/connectors/iceberg/internal/table"
	"github.com/millrace/millrace/operators/columnar"
)

// droppedColumns are those that a copy keeps although its source has dropped them.
type droppedColumns struct {
	columns []int
	table   *catalog.Table // that has their values
}

// droppedValues holds the values of dropped columns for the keys of a changeSet, whose new rows lack them.
type droppedValues struct {
	changes *changeSet
	columns []int
	rows    map[string]int // in values, by key
	values  []arrow.Array
}

func (d *draft) readDropped(ctx context.Context, changes *changeSet) (*droppedValues, error) {
	v := &droppedValues{changes: changes, columns: d.dropped.columns, rows: map[string]int{}}
	if v.columns == nil || len(changes.last) == 0 { // a removal of partitions can come without rows
		return v, nil
	}
	columns := slices.Clone(d.target.keyColumns(d.binding.stored).Columns)
	var buffers []*columnar.Buffer
	for _, i := range v.columns {
		c := d.binding.stored.Columns[i]
		columns, buffers = append(columns, c), append(buffers, columnar.NewBuffer(c.Type, 0))
	}
	schema, err := columnar.NewSchema(columns...)
	listErr := d.session.eachFile(ctx, d.dropped.table, func(f table.DataFile) {
		if err == nil && changes.overlaps(f, &d.binding.columns[changes.key[0]]) {
			err = d.session.readFile(ctx, f, scan{fields: d.binding.fields, columns: schema}, func(b *columnar.Batch) error {
				v.collect(b, buffers)
				return nil
			})
		}
	})
	for _, b := range buffers {
		v.values = append(v.values, b.Array())
	}
	return v, cmp.Or(err, listErr)
}

// collect takes a batch that has the key's columns, and then the dropped ones.
func (v *droppedValues) collect(b *columnar.Batch, into []*columnar.Buffer) {
	n := len(v.changes.key)
	keys := v.changes.encoder.encode(&columnar.Batch{Rows: b.Rows, Cols: b.Cols[:n]}, nil)
	for row := range b.Selected() {
		if _, changed := v.changes.last[string(keys.Key(row))]; !changed {
			continue
		}
		v.rows[string(keys.Key(row))] = into[0].Len()
		for i, values := range b.Cols[n:] {
			into[i].AppendFrom(values, int(row))
		}
	}
}

// fill returns new rows with the old values in place of nulls.
func (v *droppedValues) fill(b *columnar.Batch) *columnar.Batch {
	if len(v.rows) == 0 {
		return b
	}
	filled := *b
	filled.Cols = slices.Clone(b.Cols)
	keys := v.changes.encoder.encode(b, v.changes.key)
	for i, column := range v.columns {
		out := columnar.NewBuffer(b.Schema.Columns[column].Type, b.Rows)
		for row := range b.Selected() {
			for out.Len() < int(row) {
				out.AppendNull()
			}
			if old, ok := v.rows[string(keys.Key(row))]; ok && b.Cols[column].IsNull(int(row)) {
				out.AppendFrom(v.values[i], old)
			} else {
				out.AppendFrom(b.Cols[column], int(row))
			}
		}
		filled.Cols[column] = out.Array()
	}
	return &filled
}
