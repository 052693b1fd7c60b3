package infer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/file"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/operators/columnar"
)

// This file is for input that declares its own columns. Only the event time is guessed.

// declaredRows is how many rows of such input are read.
const declaredRows = 10_000

// Remote returns the source that a connector has described. If the source has an end, its first rows are checked.
func Remote(ctx context.Context, verb string, d *connectors.Description) (*Source, error) {
	s := described(verb, "", d)
	if n, err := s.node(); err != nil || !n.Source.Bounded {
		return s, err
	}
	return s, s.checkDeclared(s.passOverNode(ctx, declaredRows))
}

// Containers returns the source of a file, a folder or a pattern of files in a format that has its own
// schema. It returns nil for other paths.
func Containers(ctx context.Context, path string) (*Source, error) {
	d, err := file.SourceSpec.Describer.Describe(ctx, connectors.Env{}, path, "")
	if err != nil {
		return nil, fmt.Errorf("cannot read %w", err)
	} else if d == nil {
		return nil, nil
	}
	s := described("file", path, d)
	return s, s.checkDeclared(s.passOverNode(ctx, declaredRows))
}

func described(verb, path string, d *connectors.Description) *Source {
	s := &Source{Format: d.Format, Key: d.Key, several: d.Several}
	for _, note := range d.Notes {
		s.note(Finding{}, "%s", note)
	}
	switch s.binary = verb == "file"; {
	case !s.binary:
		s.Verb = verb
		s.Name = d.Name
		s.Options = d.Options
	case len(d.Options) > 0:
		s.Path = d.Options[0].Value
	default:
		s.Path = path
	}
	s.declare(d.Schema)
	return s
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

// collected is what a pass has found, beside the columns' values.
type collected struct {
	rows   int
	blamed map[*Column]bool // the columns that the errors of rows name
}

func (s *Source) collect(decode pass) (got collected, err error) {
	got.blamed = map[*Column]bool{}
	for _, c := range s.Columns {
		c.Values = nil
	}
	err = decode(func(d decoded) {
		got.rows += d.Rows
		for i, c := range s.Columns {
			for row := range d.Rows {
				if col := d.Cols[i]; (!s.query || c.isTime()) && col.IsValid(row) && !c.Type.Nested() {
					c.Values = append(c.Values, strings.Clone(col.ValueStr(row)))
				}
			}
		}
		for _, e := range d.failures {
			if bad, ok := errors.AsType[*diagnosis.BadValue](e.Err); ok {
				got.blamed[s.column(bad.Column)] = true
			}
		}
	})
	return got, err
}

// collectWidened is like collect, but first declares as text the numbers that are too wide for their columns.
func (s *Source) collectWidened(decode pass) (collected, error) {
	tried := map[*Column]bool{}
	got, err := s.collect(decode)
	for err == nil {
		i := slices.IndexFunc(s.Columns, func(c *Column) bool {
			return got.blamed[c] && !tried[c] && (c.Type.Kind == columnar.Decimal || c.Type.Kind == columnar.Int64)
		})
		if i < 0 {
			break
		}
		c, narrow := s.Columns[i], s.Columns[i].Type
		tried[c], c.Type = true, columnar.Type{Kind: columnar.String, Nullable: narrow.Nullable}
		if got, err = s.collect(decode); err == nil && !got.blamed[c] {
			narrow.Nullable = false
			s.note(Finding{Column: c.Name()}, "%s has numbers that do not fit %s, so it is read as text", c.Name(), narrow)
			continue
		}
		c.Type = narrow
		got, err = s.collect(decode)
	}
	return got, err
}

// chooseTime takes the most promising timestamp or date that all rows have.
func (s *Source) chooseTime(rows int) {
	for _, c := range s.byPromise() {
		if !c.isTime() || len(c.Values) != rows {
			continue
		}
		s.Time = c.asEventTime()
		return
	}
}

// chooseQueryTime takes the most promising time, even if some rows lack it.
func (s *Source) chooseQueryTime() {
	times := slices.DeleteFunc(s.byPromise(), func(c *Column) bool { return !c.isTime() })
	if len(times) > 0 {
		s.Time = times[0].asEventTime()
	}
	if len(times) > 1 {
		s.noteOtherTime(times[1])
	}
}

// sampleDeclared collects values, and chooses the event time.
func (s *Source) sampleDeclared(decode pass) error {
	got, err := s.collectWidened(decode)
	switch {
	case err != nil:
	case s.query:
		s.chooseQueryTime()
	case s.Key == nil && s.keyFormat == "" && got.rows > 0:
		s.chooseTime(got.rows)
	}
	return err
}

// sampleForQuery is sampleDeclared for only the times, and those numbers of the query that could be too wide.
func (s *Source) sampleForQuery(ctx context.Context, hints Hints) error {
	var want []string
	for _, c := range s.Columns {
		if k := c.Type.Kind; c.isTime() || (k == columnar.Decimal || k == columnar.Int64) && (hints.Reads == nil || hints.Reads(c)) {
			want = append(want, c.Name())
		}
	}
	if want == nil {
		return nil
	}
	return s.sampleDeclared(s.passOverNode(ctx, 1, want...))
}

// checkDeclared follows sampleDeclared with a pass that checks the rows.
func (s *Source) checkDeclared(decode pass) error {
	if err := s.sampleDeclared(decode); err != nil {
		return err
	}
	return s.checkRows(decode)
}
