package clickhouse

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/flat"
)

// block is a delivery in the Native format, as an HTTP client sends it:
//
//	block   uvarint columns, uvarint rows, then for each column: name, type, values
//	text    uvarint length, bytes
//	values  Nullable(T): a byte for each row, 1 for null; then the values of T, also for the nulls
//	        Array(T):    for each row the number of elements up to its end, in 8 bytes; then the values of T
//	        String:      a text for each row
//	        others:      a fixed number of bytes for each row, little endian
type block struct {
	fields           []field
	version, deleted *field // among fields; nil for a stream
	rows             []connectors.RowID
	rejected         []rejection

	selected []int // scratch: the rows of a batch that are written
}

type field struct {
	name string
	key  bool
	*column
}

type rejection struct {
	id  connectors.RowID
	err error
}

// valueError is why a column cannot hold a value.
type valueError struct {
	name, typ string
	cause     error
}

func (e *valueError) Error() string { return fmt.Sprintf("column %s (%s): %v", e.name, e.typ, e.cause) }
func (e *valueError) Unwrap() error { return e.cause }

// newBlock returns a SetupError for each column that the table lacks or cannot take.
func (t *target) newBlock(table *table) (*block, error) {
	b := &block{}
	described, dates := table.columns, dating{t.zone, table.days()}
	var faults []error
	add := func(f field, want string, columnOf func(typ string) *column) {
		alter := "ALTER TABLE " + t.table.SQL()
		i := slices.IndexFunc(described, func(c columnInfo) bool { return c.Name == f.name })
		if i < 0 {
			faults = append(faults, fault(fmt.Sprintf("%s ADD COLUMN %s %s;", alter, ident(f.name), want), "%s has no column %s", t.table, ident(f.name)))
		} else if c := described[i]; c.Default == "MATERIALIZED" || c.Default == "ALIAS" {
			faults = append(faults, fault(fmt.Sprintf("remove it from the rows, or run %s MODIFY COLUMN %s REMOVE %s;", alter, ident(f.name), c.Default),
				"the column %s of %s is computed", ident(f.name), t.table))
		} else if f.column = columnOf(c.Type); f.column == nil {
			faults = append(faults, fault(fmt.Sprintf("%s MODIFY COLUMN %s %s;", alter, ident(f.name), want),
				"the column %s of %s is %s, which does not take values of %s", ident(f.name), t.table, c.Type, want))
		}
		b.fields = append(b.fields, f)
	}
	for _, c := range t.rows.Columns {
		add(field{name: c.Name, key: c.Key}, typeName(c.Type), func(typ string) *column { return newColumn(flat.NewValues(c.Type), typ, dates) })
	}
	if t.rows.Changes {
		add(field{name: versionColumn}, versionType, only(versionType))
		add(field{name: deletedColumn}, deletedType, only(deletedType))
		b.version, b.deleted = &b.fields[len(b.fields)-2], &b.fields[len(b.fields)-1]
	}
	return b, errors.Join(faults...)
}

// only accepts one type, for a column that the block fills itself.
func only(want string) func(string) *column {
	return func(typ string) *column {
		if typ != want {
			return nil
		}
		return &column{typ: typ}
	}
}

// fill adds the delivery's rows, except those that do not fit and those that are known to fail.
func (b *block) fill(ctx context.Context, d connectors.Delivery, known map[connectors.RowID]error) error {
	for batch, err := range d.Batches(ctx) {
		if err != nil {
			return err
		}
		b.selected = b.selected[:0]
		for row := range batch.Rows {
			b.selected = append(b.selected, row)
		}
		failed := b.write(batch)
		for id, err := range known {
			if id.Offset == batch.Offset {
				failed[int(id.Row)] = err
			}
		}
		if len(failed) > 0 {
			b.leaveOut(batch, failed)
			b.write(batch)
		}
		b.keep(d, batch)
	}
	return nil
}

// write appends the selected rows, column by column, and returns the first error of each row that fails.
func (b *block) write(batch connectors.OutboxBatch) map[int]error {
	failed := map[int]error{}
	for i, values := range batch.Cols {
		f := b.fields[i]
		f.values.Bind(values)
		f.mark()
		for _, row := range b.selected {
			if batch.Back != nil && batch.Back[row] && !f.key {
				f.appendZero()
			} else if err := f.append(row); err != nil && failed[row] == nil {
				failed[row] = &valueError{f.name, f.typ, err}
			}
		}
	}
	return failed
}

// leaveOut undoes write, and deselects the rows that failed.
func (b *block) leaveOut(batch connectors.OutboxBatch, failed map[int]error) {
	for _, f := range b.fields[:len(batch.Cols)] {
		f.rewind()
	}
	b.selected = b.selected[:0]
	for row := range batch.Rows {
		if err := failed[row]; err != nil {
			b.rejected = append(b.rejected, rejection{connectors.RowID{Offset: batch.Offset, Row: int32(row)}, err})
		} else {
			b.selected = append(b.selected, row)
		}
	}
}

// keep completes the selected rows. A version is, from the highest bits: 48 of the delivery's time, so
// that a fresh start or a restored log wins over older rows, 48 of the offset, and 32 of the row.
func (b *block) keep(d connectors.Delivery, batch connectors.OutboxBatch) {
	high := uint64(versionMs(d))<<16 | uint64(batch.Offset)>>32
	for _, row := range b.selected {
		b.rows = append(b.rows, connectors.RowID{Offset: batch.Offset, Row: int32(row)})
		if b.version != nil {
			b.version.data = le.AppendUint64(le.AppendUint64(b.version.data, uint64(batch.Offset)<<32|uint64(row)), high)
			b.deleted.data = appendBool(b.deleted.data, batch.Back != nil && batch.Back[row])
		}
	}
}

func versionMs(d connectors.Delivery) int64 {
	return max(d.Opened.UnixMilli(), d.UID.Time().UnixMilli())
}

func (b *block) names() []string {
	names := make([]string, len(b.fields))
	for i, f := range b.fields {
		names[i] = f.name
	}
	return names
}

// native returns the block's bytes, without copying the values.
func (b *block) native() net.Buffers {
	parts := net.Buffers{binary.AppendUvarint(binary.AppendUvarint(nil, uint64(len(b.fields))), uint64(len(b.rows)))}
	for _, f := range b.fields {
		parts = append(parts, appendText(appendText(nil, []byte(f.name)), []byte(f.typ)))
		for c := f.column; c != nil; c = c.elem {
			parts = append(parts, c.nulls, c.data)
		}
	}
	return parts
}
