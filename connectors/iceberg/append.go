package iceberg

import (
	"context"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors/iceberg/internal/table"
	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/connectors/internal/lake"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// appendFileBytes is the size that Iceberg's own writers aim at.
	appendFileBytes = 512 << 20
	// maxPartitions bounds the files of a delivery, whose entries wait in memory. It is the hours of five years.
	maxPartitions = 50_000
)

// append writes a file for each partition that has rows.
func (d *draft) append(ctx context.Context) error {
	p := newPartitioner(d.table.Spec(d.specID), d.binding)
	if len(p.fields) == 0 {
		return d.writeFiles(ctx, table.Partition{}, appendFileBytes, func(take func(*columnar.Batch) error) error {
			return d.each(ctx, d.from, d.delivery.To, func(b *columnar.Batch, _ int64) error { return take(b) })
		})
	}
	sorter := lake.NewSorter(d.binding.stored)
	defer sorter.Close()
	var selected []int32
	err := d.each(ctx, d.from, d.delivery.To, func(b *columnar.Batch, offset int64) error {
		names := p.name(b)
		if len(p.seen) > maxPartitions {
			return fault("partition it more coarsely, as with: "+d.target.alter("DROP PARTITION FIELD %s", p.fields[len(p.fields)-1].SQL(d.binding.schema)),
				"a delivery has rows for more than %d partitions of %s", maxPartitions, d.target.name)
		}
		selected = slices.AppendSeq(selected[:0], b.Selected())
		return sorter.Add(offset, b.Cols, names, selected)
	})
	if err != nil {
		return err
	}
	passed := 0
	return sorter.Merge(func(name string, sorted lake.Batches) error {
		rows := func(take func(*columnar.Batch) error) error {
			return sorted(func(b *columnar.Batch, _ lake.RowIDs) error { return take(b) })
		}
		if passed++; passed <= d.partitions { // in an earlier attempt
			return rows(func(*columnar.Batch) error { return nil })
		}
		err := d.writeFiles(ctx, p.seen[name], appendFileBytes, rows)
		if err == nil {
			d.partitions++
		}
		return err
	})
}

// partitioner finds the partitions of rows. A partition's name is its values, encoded as a key.
type partitioner struct {
	fields  []partitionField // except those that are always null
	seen    map[string]table.Partition
	encoder keyEncoder
	names   columnar.Buffer
}

type partitionField struct {
	table.PartitionField
	column int
	counts *columnar.Buffer // the results of a transform
}

func newPartitioner(spec *table.Spec, b *binding) *partitioner {
	p := &partitioner{seen: map[string]table.Partition{}, names: columnar.Buffer{Type: columnar.Type{Kind: columnar.String}}}
	for _, f := range spec.Fields {
		if i := slices.IndexFunc(b.columns, func(c column) bool { return c.field.ID == f.SourceID }); i >= 0 && f.Transform != table.Void {
			p.fields = append(p.fields, partitionField{f, i, columnar.NewBuffer(columnar.Type{Kind: columnar.Int64}, 0)})
		}
	}
	return p
}

// name returns the names of the rows' partitions, which are valid until the next call.
func (p *partitioner) name(b *columnar.Batch) *array.String {
	values := &columnar.Batch{Rows: b.Rows, Sel: b.Sel}
	for _, f := range p.fields {
		values.Cols = append(values.Cols, f.apply(b.Cols[f.column]))
	}
	keys := p.encoder.encode(values, nil)
	var last []byte
	for row := range b.Selected() {
		name := keys.Key(row)
		if string(name) != string(last) && p.seen[string(name)] == nil {
			partition := table.Partition{}
			for i, f := range p.fields {
				partition[f.ID] = partitionValue(values.Cols[i], int(row))
			}
			p.seen[string(name)] = partition
		}
		last = name
	}
	p.names.Off, p.names.Data = keys.Off, keys.Data
	p.names.SetLen(b.Rows)
	return p.names.Array().(*array.String)
}

func (f partitionField) apply(values arrow.Array) arrow.Array {
	if f.Transform == table.Identity {
		return values
	}
	toMicros, hasNulls := int64(1), values.NullN() > 0
	if _, ok := values.(*array.Date64); ok {
		toMicros = 1000
	}
	f.counts.Reset(f.counts.Type)
	for row, n := range columnar.Int64s(values) {
		if hasNulls && values.IsNull(row) {
			f.counts.AppendNull()
		} else {
			f.counts.AppendInt64(f.Transform.Count(n * toMicros))
		}
	}
	return f.counts.Array()
}

// partitionValue returns a copy of a value, as a table.Partition has it.
func partitionValue(values arrow.Array, row int) any {
	if values.IsNull(row) {
		return nil
	}
	switch values := values.(type) {
	case *array.Boolean:
		return values.Value(row)
	case *array.String:
		return strings.Clone(values.Value(row))
	case *array.Binary:
		return slices.Clone(values.Value(row))
	case *array.Date64:
		return int64(values.Value(row)) / columnar.MillisPerDay
	case *array.Decimal64:
		return fit.AppendUnscaled(nil, int64(values.Value(row)))
	}
	return columnar.Int64s(values)[row]
}
