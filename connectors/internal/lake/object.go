package lake

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/operators/columnar"
)

// batchRows limits the rows of one Read.
const batchRows = 4096

// maxRefusals is how often a listing may lag behind an object.
const maxRefusals = 5

// toTheEnd is the limit of a reading that has none.
const toTheEnd = math.MaxInt64

// The metadata that a pipeline can read for each row.
const (
	PathPart = "path"
	LinePart = "line"
)

// Parts builds the metadata columns listed in Env.Record.
type Parts struct {
	names  []string
	path   *columnar.Constant
	arrays []arrow.Array
}

// NewParts returns the Parts of the file at path.
func NewParts(names []string, path string) Parts {
	path = strings.ToValidUTF8(path, "\uFFFD") // file names can be arbitrary bytes
	return Parts{names: names, arrays: make([]arrow.Array, len(names)),
		path: columnar.NewConstant(columnar.Type{Kind: columnar.String}, func(b *columnar.Buffer) { b.AppendString(path) })}
}

// Columns returns the metadata of the rows with the given numbers. It is valid until the next call.
func (p Parts) Columns(lines []int64) []arrow.Array {
	for i, name := range p.names {
		if name == PathPart {
			p.arrays[i] = p.path.Array(len(lines))
		} else {
			p.arrays[i] = columnar.Integers(columnar.Type{Kind: columnar.Int64}, lines)
		}
	}
	return p.arrays
}

// rows decodes one object.
type rows interface {
	// read returns at most that many rows before the offset until, with their numbers from 1 in Pos.Offset, or io.EOF.
	read(until int64, most int, fail func(number int64, raw []byte, err error)) (*columnar.Batch, error)
	at() progress
	// count returns the highest number that a row so far can have.
	count() int64
	warning() string
	io.Closer
}

// objectReader reads the objects that it is given for a split, and keeps the position.
type objectReader struct {
	*source
	at    position
	limit int // see LimitRows

	// The open object:
	rows    rows // nil if there is none
	content *watched
	opened  identity
	folders *folderColumns
	filled  *TextFolders // for changes, whose own values win; can be nil
	parts   Parts

	// An object that the store refuses as changed, although it lists it as before:
	refused  Object
	refusals int

	pos    columnar.Positions
	result connectors.Read
}

func newObjectReader(s *source, split connectors.Split, at position) objectReader {
	return objectReader{source: s, at: at, limit: batchRows, pos: columnar.Positions{Source: s.in.Name, Split: split.ID, Partition: split.Partition}}
}

var _ connector.PacedReader = (*objectReader)(nil)

// LimitRows implements connector.PacedReader.
func (r *objectReader) LimitRows(rows int) { r.limit = min(rows, batchRows) }

// read returns the next rows of an object, or io.EOF. It continues at the position, which must be in that
// object or between two. The result has no Next.
func (r *objectReader) read(ctx context.Context, o Object, until int64) (*connectors.Read, error) {
	name := r.store.Name(o.Key)
	got, err := r.decode(ctx, o, name, until)
	switch {
	case err == nil:
		r.at.name = name
		r.at.identity = r.opened
		r.at.progress = r.rows.at()
		r.refusals = 0
		return got, nil
	case err == io.EOF:
		return nil, err
	}
	err = r.explain(name, err)
	_ = r.Close() // it was only read, and the next call opens it again
	if errors.Is(err, ErrChanged) {
		if r.refused.Key != o.Key || r.refused.Version != o.Version {
			r.refused, r.refusals = o, 0
		}
		if r.refusals++; r.refusals > maxRefusals {
			return nil, &connectors.SetupError{Problem: name + ": the store keeps listing a version of it that it does not serve",
				Fix: "use an endpoint without a cache or proxy that changes ETags"}
		}
	}
	return nil, err
}

func (r *objectReader) decode(ctx context.Context, o Object, name string, until int64) (*connectors.Read, error) {
	if r.rows == nil {
		if err := r.enter(ctx, o); err != nil {
			return nil, err
		}
	}
	errs := r.result.Errors[:0]
	b, err := r.rows.read(until, r.limit, func(number int64, raw []byte, err error) {
		errs = append(errs, connectors.DecodeError{Offset: r.at.first + number, Raw: raw, Err: fmt.Errorf("%s:%d: %w", name, number, err)})
	})
	if r.content.err != nil || err != nil { // also if only an error row's values could not be fetched
		return nil, cmp.Or(r.content.err, err)
	}
	numbers := b.Pos.Offset
	r.pos.Offset = r.pos.Offset[:0]
	for _, number := range numbers {
		r.pos.Offset = append(r.pos.Offset, r.at.first+number)
	}
	b = r.filled.Complete(r.folders.complete(b))
	b.Pos = &r.pos
	r.result = connectors.Read{Batch: b, Errors: errs, Warning: r.filled.Warning(r.folders.warningWith(r.rows.warning())), Record: r.parts.Columns(numbers)}
	return &r.result, nil
}

func (r *objectReader) enter(ctx context.Context, o Object) (err error) {
	content, err := r.store.Open(ctx, o)
	if err != nil {
		return err
	}
	r.content = &watched{Content: content}
	file, open := codec.File{ReaderAt: r.content, Size: o.Size}, r.openText
	r.opened = identity{version: o.Version}
	if r.format.Reads(codec.Container) {
		end, err := withTail(r.content, o.Size)
		if err != nil {
			r.content.err = err
			return err
		}
		file.ReaderAt = end
		open = r.openContainer
		r.opened = identityOf(o, checksum(end.tail))
	}
	if r.folders, err = r.folderColumns(o.Key, spelledBytes(r.pattern, o.Key), r.columnsIn(file)); err != nil || r.content.err != nil {
		return cmp.Or(r.content.err, err)
	}
	if r.changes {
		r.filled = NewTextFolders(r.in, r.format, r.schema, r.want, o.Key)
	}
	if r.filled != nil {
		if _, err := r.filled.jsonDecoder(); err != nil { // it prepares Complete; changes keep their schema
			return err
		}
	}
	r.parts = NewParts(r.env.Record(), r.store.Name(o.Key))
	r.rows, err = open(file, r.folders.inside, r.want, r.at.progress)
	return err
}

// unreadableError is a fault of an object's content.
type unreadableError struct{ error }

func (e unreadableError) Unwrap() error { return e.error }

// explain names the object, and tells a fault of its content from one of the store or the declaration.
func (r *objectReader) explain(name string, err error) error {
	if r.content != nil && r.content.err != nil {
		err = r.content.err
	} else if _, setup := errors.AsType[*connectors.SetupError](err); !setup && r.content != nil {
		err = unreadableError{&connectors.SetupError{Problem: err.Error(), Fix: "correct the source, or remove the file, or hide it by a name that begins with _"}}
	}
	return fmt.Errorf("%s: %w", name, err)
}

// leave moves the position past its object, and returns what was read of it.
func (r *objectReader) leave() span {
	m := span{r.at.first, r.at.row}
	if r.rows != nil {
		m.rows = r.rows.count()
	} else if r.at.offset > r.at.row { // text, perhaps within a line
		m.rows++
	}
	_ = r.Close() // it was only read
	r.at = position{readers: r.at.readers, first: m.first + m.rows}
	return m
}

// Close closes the open object, if any.
func (r *objectReader) Close() (err error) {
	if r.rows != nil {
		err = r.rows.Close()
	}
	if r.content != nil {
		err = errors.Join(err, r.content.Close())
	}
	r.rows, r.content = nil, nil
	return err
}

// watched keeps the store's error, which a decoder or decompressor may not pass on.
type watched struct {
	Content
	err error
}

func (m *watched) ReadAt(p []byte, off int64) (int, error) {
	n, err := m.Content.ReadAt(p, off)
	if err != nil && err != io.EOF {
		m.err = err
	}
	return n, err
}
