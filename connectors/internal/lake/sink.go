package lake

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
)

// Batches passes the rows of one object to take, and stops at its first error.
type Batches func(take func(*columnar.Batch, RowIDs) error) error

// RowIDs finds the rows of a batch in the outbox.
type RowIDs func(row int32) connectors.RowID

// errNoRows keeps an object from being created whose rows were all rejected.
var errNoRows = errors.New("no rows")

// sink writes an object for each folder of a delivery, named after that delivery. Every attempt, even one
// of a replaced worker, gives a name the same rows, so it does not matter whose object stays.
type sink struct {
	*sinkPlan
	target    Target
	newWriter newWriter

	// A failed attempt's objects need not be sent again, or a large delivery might never get through.
	delivery string
	created  string // its last folder that has an object
}

// Deliver implements connectors.OutboxSink.
func (s *sink) Deliver(ctx context.Context, d connectors.Delivery, rowError func(connectors.RowID, error)) error {
	if s.delivery != d.ID() {
		s.delivery, s.created = d.ID(), ""
	}
	create := func(folder string, rows Batches) error { return s.create(ctx, folder, rows, rowError) }
	if len(s.partitions) == 0 {
		return create("", func(take func(*columnar.Batch, RowIDs) error) error {
			return eachRecord(ctx, d, func(b connectors.OutboxBatch) error {
				return take(b.Batch, func(row int32) connectors.RowID { return connectors.RowID{Offset: b.Offset, Row: row} })
			})
		})
	}
	sorter := NewSorter(s.schema)
	defer sorter.Close()
	var all []int32
	cols := make([]arrow.Array, len(s.kept))
	err := eachRecord(ctx, d, func(b connectors.OutboxBatch) error {
		for i, column := range s.kept {
			cols[i] = b.Cols[column]
		}
		all = slices.AppendSeq(all[:0], b.Selected())
		return sorter.Add(b.Offset, cols, b.Cols[len(b.Cols)-1].(*array.String), all)
	})
	if err != nil {
		return err
	}
	return sorter.Merge(create)
}

func eachRecord(ctx context.Context, d connectors.Delivery, do func(connectors.OutboxBatch) error) error {
	for b, err := range d.Batches(ctx) {
		if err == nil {
			err = do(b)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// create encodes the rows even if their object exists, since each attempt must report the same rejections.
func (s *sink) create(ctx context.Context, folder string, rows Batches, rowError func(connectors.RowID, error)) (err error) {
	write := func(w io.Writer) error { return s.encode(w, rows, rowError) }
	if s.created != "" && folder <= s.created {
		err = write(io.Discard)
	} else {
		err = s.target.Create(ctx, folder+s.delivery+suffixFor(folder)+s.extension, write)
	}
	if err != nil && !errors.Is(err, errNoRows) {
		return err
	}
	s.created = max(s.created, folder)
	return ctx.Err()
}

// suffixFor tells the objects of folders apart that some file systems take for one, such as c=de and c=DE.
func suffixFor(folder string) string {
	if !strings.ContainsFunc(folder, func(r rune) bool { return unicode.IsUpper(r) || r > unicode.MaxASCII }) {
		return ""
	}
	return fmt.Sprintf("-%016x", xxh3.HashString(folder))
}

func (s *sink) encode(w io.Writer, rows Batches, rowError func(connectors.RowID, error)) error {
	out, err := s.newWriter(w)
	if err != nil {
		return err
	}
	written := 0
	err = rows(func(b *columnar.Batch, id RowIDs) error {
		written += b.Len()
		return out.Write(b, func(row int32, err error) {
			written--
			rowError(id(row), err)
		})
	})
	if err != nil || written == 0 {
		return cmp.Or(err, errNoRows)
	}
	return out.Close()
}

// Close implements connectors.OutboxSink.
func (s *sink) Close() error { return s.target.Close() }
