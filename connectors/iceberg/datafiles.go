package iceberg

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors/codec/parquet"
	"github.com/millrace/millrace/connectors/iceberg/internal/catalog"
	"github.com/millrace/millrace/connectors/iceberg/internal/table"
	"github.com/millrace/millrace/operators/columnar"
)

const batchRows = 4096

// errEnough ends a scan early.
var errEnough = errors.New("no further rows are needed")

// batches passes rows to take, and stops at its first error.
type batches func(take func(*columnar.Batch) error) error

// writeFiles adds the rows of one partition to the draft, or none of them. A file ends with the row group that reaches
// fileBytes. Without rows there is no file.
func (d *draft) writeFiles(ctx context.Context, p table.Partition, fileBytes int64, rows batches) error {
	var readErr error
	next, stop := iter.Pull(func(yield func(*columnar.Batch) bool) {
		readErr = rows(func(b *columnar.Batch) error {
			if b.Len() > 0 && !yield(b) {
				return errEnough
			}
			return nil
		})
	})
	defer stop()
	b, more := next()
	var summary parquet.Summary
	encode := func(out io.Writer) error {
		compression := strings.Replace(strings.ToLower(d.table.Properties[compressionProperty]), "uncompressed", "none", 1)
		w, err := d.binding.fields.NewWriter(out, d.binding.stored, compression)
		for ; more && err == nil && w.Size() < fileBytes; b, more = next() {
			err = w.Write(b)
		}
		if err = cmp.Or(err, readErr); err == nil {
			summary, err = w.Close()
		}
		return err
	}
	for had := len(d.change.Added); more; {
		path := d.table.NewDataPath()
		if err := d.session.Create(ctx, path, encode); err != nil {
			d.dropFiles(had)
			return err
		}
		d.change.Added = append(d.change.Added, table.NewDataFile(path, d.binding.schema, p, summary))
	}
	return readErr
}

// eachFile calls do for the data files of the table's current snapshot.
func (s *session) eachFile(ctx context.Context, loaded *catalog.Table, do func(table.DataFile)) error {
	manifests, err := s.target.manifests(ctx, s, loaded)
	for i := 0; i < len(manifests) && err == nil; i++ {
		err = manifests[i].Files(ctx, s, do)
	}
	return err
}

// scan is what is read of data files.
type scan struct {
	fields  parquet.Fields
	columns *columnar.Schema
	zone    *time.Location
	lenient bool // rows that the columns cannot hold are left out
}

// readFile passes a file's rows to take, and stops at its first error.
func (s *session) readFile(ctx context.Context, f table.DataFile, what scan, take func(*columnar.Batch) error) error {
	file, err := s.open(ctx, f)
	if err != nil {
		return err
	}
	r, err := what.fields.Open(file, what.columns, what.zone)
	if !f.IsParquet() || errors.Is(err, parquet.ErrNoFieldIDs) {
		return s.target.mustCompact("the file " + f.Path() + ", which is not Parquet with field IDs")
	} else if err != nil {
		return readFailure(f.Path(), err)
	}
	defer r.Close()
	for {
		var unfit error
		b, err := r.Read(batchRows, func(row int64, err error) {
			if unfit == nil && !what.lenient {
				unfit = fault(fmt.Sprintf("correct or delete that row of %s", s.target.name), "row %d cannot be copied: %v", row+1, err)
			}
		})
		if err == io.EOF {
			return nil
		}
		if err := cmp.Or(err, unfit, ctx.Err()); err != nil {
			return readFailure(f.Path(), err)
		}
		if err := take(b); err != nil {
			return err
		}
	}
}
