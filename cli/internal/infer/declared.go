package infer

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
)

// This file is for input that declares its own columns. Only the event time is guessed.

// declaredRows is how many rows of such input are read.
const declaredRows = 10_000

// Remote returns the source that a connector has described. If the source has an end, its first rows are checked.
func Remote(ctx context.Context, verb string, d *connectors.Description) (*Source, error) {
	s := &Source{Verb: verb, Name: d.Name, Options: d.Options, Format: d.Format, Key: d.Key, Notes: d.Notes}
	s.declare(d.Schema)
	if n, err := s.node(); err != nil || !n.Source.Bounded {
		return s, err
	}
	return s, s.checkDeclared(s.passOverNode(ctx))
}

// container returns the source of a file, or of the first one of a pattern, in a format that has its
// own schema. It returns nil for other files.
func container(ctx context.Context, pattern string) (*Source, error) {
	path := pattern
	if matches, _ := filepath.Glob(pattern); len(matches) > 0 {
		path = matches[0]
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, nil // reading it as text explains that
	}
	defer f.Close()
	head := make([]byte, 16)
	n, _ := f.ReadAt(head, 0)
	formats := codec.List()
	i := slices.IndexFunc(formats, func(f *codec.Format) bool {
		return f.DescribeFile != nil && f.Magic != "" && bytes.HasPrefix(head[:n], []byte(f.Magic))
	})
	info, err := f.Stat()
	if i < 0 || err != nil {
		return nil, err
	}
	schema, err := formats[i].DescribeFile(codec.File{ReaderAt: f, Size: info.Size()})
	if err != nil {
		return nil, fmt.Errorf("cannot read %s as %s: %w", path, formats[i].Name, err)
	}
	s := &Source{Path: pattern, Format: formats[i].Name, binary: true}
	s.declare(schema)
	return s, s.checkDeclared(s.passOverNode(ctx))
}

func (s *Source) declare(schema *columnar.Schema) {
	for _, c := range schema.Columns {
		path := c.Path()
		if path == nil {
			path = []string{c.Name}
		}
		s.Columns = append(s.Columns, &Column{Path: path, Type: c.Type})
	}
}

// pass decodes the sample once. It reports rows to rows, and those that do not fit to failed.
type pass func(rows func(b *columnar.Batch, partition int32, place string, offsets []int64), failed func(place string, offset int64, cause error)) error

func (s *Source) passOverNode(ctx context.Context) pass {
	return func(rows func(*columnar.Batch, int32, string, []int64), failed func(string, int64, error)) (err error) {
		read := 0
		s.Whole, err = readNode(ctx, s.YAML(), "UTC", s.Getenv, func(split connectors.Split, r *connectors.Read) bool {
			for _, e := range r.Errors {
				failed("row", e.Offset, e.Err)
			}
			rows(r.Batch, split.Partition, "row", r.Batch.Pos.Offset)
			read += r.Batch.Rows + len(r.Errors)
			return read < declaredRows
		})
		return err
	}
}

// checkDeclared collects values in one pass, chooses the event time, and checks the rows in another.
func (s *Source) checkDeclared(decode pass) error {
	rows := 0
	err := decode(func(b *columnar.Batch, _ int32, _ string, _ []int64) {
		rows += b.Rows
		for i, c := range s.Columns {
			for row := range b.Rows {
				if col := b.Cols[i]; col.IsValid(row) && !c.Type.Nested() {
					c.Values = append(c.Values, strings.Clone(col.ValueStr(row)))
				}
			}
		}
	}, func(string, int64, error) {})
	if err != nil {
		return err
	}
	for _, c := range s.byPromise() {
		if s.Key == nil && s.Time == nil && c.Type.Kind == columnar.Timestamp && len(c.Values) == rows && rows > 0 {
			s.Time = &Time{Field: c.Name()}
		}
	}
	c, err := s.newCheck()
	if err != nil {
		return err
	}
	if err := decode(c.batch, c.fail); err != nil || s.Rows == 0 {
		return err // without rows, the declaration stands as it is
	}
	return c.finish()
}
