package codec

import (
	"io"

	"github.com/millrace/millrace/operators/columnar"
)

// File is a Container that lies on a disk or in an object store, where every ReadAt is a request.
// Errors of ReadAt must be passed on wrapped, since some are ErrTransient.
type File struct {
	io.ReaderAt
	Size int64
}

// FileReader reads the rows of a Container in order. It is not safe for concurrent use.
type FileReader interface {
	// SeekRow makes a row, counted from 0, the next one to be read.
	SeekRow(row int64) error
	// Read passes over at most limit rows. It returns those that fit the schema, with their numbers in
	// Batch.Pos.Offset, and reports the others to rowError in ascending order. The batch is valid until the
	// next call. At the end it returns io.EOF and no batch. After another error, call SeekRow.
	Read(limit int, rowError func(row int64, err error)) (*columnar.Batch, error)
	// Row returns the number of the next row.
	Row() int64
	Close() error
}

// RowPrinter appends a row of a Container, counted from 0, as JSON. It has all the file's columns, whatever a
// source declares. It is quickest if the rows ascend, and not safe for concurrent use.
type RowPrinter func(dst []byte, row int64) ([]byte, error)

// FileWriter writes a Container. The same rows in the same batches give the same bytes.
type FileWriter interface {
	// Write adds the selected rows of b, except those that it reports to rowError.
	Write(b *columnar.Batch, rowError func(row int32, err error)) error
	// Close completes the file. It does not close the io.Writer.
	Close() error
}
