package bind

import (
	"reflect"
	"unsafe"

	"github.com/millrace/millrace/operators/columnar"
)

// Row is the Layout of T.
type Row[T any] struct{ *Layout }

// Of inspects T. The error names the field whose type has no column.
func Of[T any]() (*Row[T], error) {
	l, err := rowLayoutOf(reflect.TypeFor[T]())
	if err != nil {
		return nil, err
	}
	return &Row[T]{l}, nil
}

// Match is Layout.Match for T.
func (r *Row[T]) Match(input *columnar.Schema) (*Match[T], error) {
	m, err := r.Layout.Match(input)
	if err != nil {
		return nil, err
	}
	return &Match[T]{m}, nil
}

// Writer returns an empty writer.
func (r *Row[T]) Writer() *Writer[T] { return &Writer[T]{r.Layout.Writer()} }

// AppendTo is Layout.AppendTo for T.
func (r *Row[T]) AppendTo(buffers []*columnar.Buffer, v *T) error {
	return r.Layout.AppendTo(buffers, unsafe.Pointer(v))
}

// Match is a RawMatch for T.
type Match[T any] struct{ *RawMatch }

// Reader returns a reader for one goroutine.
func (m *Match[T]) Reader() *Reader[T] { return &Reader[T]{m.RawMatch.Reader()} }

// Reader is a RawReader for T.
type Reader[T any] struct{ *RawReader }

// Read sets every bound field of dst. It fails if a field cannot hold its value.
func (r *Reader[T]) Read(row int, dst *T) error { return r.RawReader.Read(row, unsafe.Pointer(dst)) }

// Writer is a RawWriter for T.
type Writer[T any] struct{ *RawWriter }

// Append adds v as a row. If a column cannot hold its field, it adds nothing.
func (w *Writer[T]) Append(v *T) error { return w.RawWriter.Append(unsafe.Pointer(v)) }
