package infer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// This file guesses for queries, which read their input right away. So the sample is small, every guessed column
// can be null, and a row that proves the guess wrong leads to a Survey.

// The sample of a query, unless it is thorough.
const (
	QueryRecords = 1000
	queryBytes   = 512 << 10
)

// FilesForQuery guesses how to read a file, a pattern or an S3 URL. With thorough it looks as far as File.
func FilesForQuery(ctx context.Context, env connectors.Env, path string, hints Hints, thorough bool) (*Source, error) {
	if strings.HasPrefix(path, "~") { // a name here, but the home directory in a pipeline
		path = "./" + path
	}
	verb, _ := verbOf(path)
	connector, ok := connectors.Default.Source(verb)
	if !ok || connector.Describer == nil {
		return nil, fmt.Errorf("this program's connector %s cannot describe %s", verb, path)
	}
	d, err := connector.Describer.Describe(ctx, env, path, "")
	switch {
	case err == nil && d != nil:
		s := described(verb, path, d)
		s.query = true
		if !thorough { // the second pass only measures the disorder, for a pipeline
			return s, s.sampleForQuery(ctx, hints)
		}
		return s, s.checkDeclared(s.passOverNode(ctx, 1))
	case err == nil:
		if err := CheckText(path); err != nil {
			return nil, err
		}
	case !errors.Is(err, diagnosis.ErrNoSchema):
		return nil, err
	}
	in := &sample{path: path, query: true, thorough: thorough, hints: hints, maxLines: SampleRecords, maxBytes: SampleBytes}
	if !thorough {
		in.maxLines = QueryRecords
		in.maxBytes = queryBytes
	}
	return guessFile(ctx, in)
}

// TopicForQuery guesses how to read a topic from some of its records. Without a value or a subject to guess from,
// the source has no Format. registry can be nil.
func TopicForQuery(ctx context.Context, registry codec.Registry, name string, records []Record, hints Hints, whole, compacted bool) (*Source, error) {
	values := slices.DeleteFunc(slices.Clone(records), isTombstone)
	switch {
	case registry != nil && (Framed(values) || len(values) == 0 && HasSubject(ctx, registry, name)):
		s := &Source{Topic: name, query: true}
		return s.fromRegistry(ctx, registry, records, whole, compacted)
	case len(values) == 0:
		return &Source{Topic: name}, nil
	}
	in := &sample{topic: name, records: values, whole: whole, query: true, hints: hints, named: hints.Format}
	return guess(in)
}

// Declared returns the source of a topic whose format and columns are known.
func Declared(topic, format string, options map[string]string, schema *columnar.Schema) *Source {
	s := &Source{Topic: topic, Format: format, options: options}
	s.declare(schema)
	return s
}

// Guessed reports whether the columns come from a sample.
func (s *Source) Guessed() bool { return s.sample != nil }

// Partial reports whether the columns are guessed from a part of the input.
func (s *Source) Partial() bool { return s.sample != nil && !s.sample.whole }

// Settled reports whether the guess has seen all of the input.
func (s *Source) Settled() bool { return s.Whole || !s.Partial() }

// NeedsSurvey reports whether the guess can be wrong in a way that no decoder reports: in the keys of logfmt, or
// the decimal mark, which depends on all columns.
func (s *Source) NeedsSurvey() bool {
	if s.Settled() {
		return false
	}
	eitherMark := func(c *Column) bool { return c.EitherMark && s.sample.hints.Reads(c) }
	return s.logfmt || slices.ContainsFunc(s.Columns, eitherMark)
}

// WithTypes returns a copy of s in which columns have other types, or are added.
func (s *Source) WithTypes(types []columnar.Column) (*Source, error) {
	with := *s
	with.Columns = slices.Clone(s.Columns)
	for _, t := range types {
		schema, err := with.Schema()
		if err != nil {
			return nil, err
		}
		c := &Column{Path: schema.Place(t.Name), Type: t.Type}
		replaced := func(c *Column) bool {
			return c.Name() == t.Name || len(c.Path) > 1 && strings.HasPrefix(c.Name(), t.Name+".")
		}
		at := slices.IndexFunc(with.Columns, replaced)
		switch {
		case at < 0 && s.Format != "json" && !slices.ContainsFunc(s.cells, replaced):
			return nil, fmt.Errorf("unknown column %q; %s", t.Name, cmp.Or(spec.DidYouMean(t.Name, schema.Names()), "only JSON can have columns that were not found"))
		case at < 0:
			at = len(with.Columns)
		case s.Format == "lines":
			if c.Expr, err = with.Columns[at].convertedTo(t.Type); err != nil {
				return nil, err
			}
		}
		with.Columns = slices.Insert(slices.DeleteFunc(with.Columns, replaced), at, c)
		if with.Time == nil && c.isTime() {
			with.Time = c.asEventTime()
		}
	}
	_, err := with.Schema()
	return &with, err
}

// convertedTo returns the Expr of a log's field for another type.
func (c *Column) convertedTo(t columnar.Type) (string, error) {
	text := c.Expr
	if call, rest, _ := strings.Cut(text, "("); call == "int" || call == "float" {
		text = strings.TrimSuffix(rest, ")")
	}
	call := map[columnar.Kind]string{columnar.String: "string", columnar.Int64: "int", columnar.Float64: "float", columnar.Timestamp: "timestamp"}[t.Kind]
	if call == "" {
		return "", fmt.Errorf("a field of a log line can be string, int64, float64 or timestamp, not %s", t.Values())
	}
	return call + "(" + text + ")", nil
}

// Text returns the expression that gives the time, or else its column.
func (t *Time) Text() string { return cmp.Or(t.expr, t.Field) }

// SetTime takes the event time from a column or else an expression. It keeps the disorder that was seen.
func (s *Source) SetTime(column, expression string) {
	t := *cmp.Or(s.Time, &Time{})
	t.Field, t.expr = column, ""
	if column == "" {
		t.expr = expression
	}
	if s.Time == nil || s.Time.Text() != t.Text() && s.Time.Text() != expression {
		s.maxAhead = 0
	}
	s.Time = &t
}
