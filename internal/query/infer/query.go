package infer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/glob"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// This file guesses for queries, which read their input right away. So the sample is small, every guessed column
// can be null, and a row that proves the guess wrong comes back through Refit.

// The sample of a query, unless it is thorough.
const (
	QueryRecords   = 1000
	queryBytes     = 512 << 10
	queryCheckRows = 10_000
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
	switch setup, _ := errors.AsType[*connectors.SetupError](err); {
	case err == nil && d != nil:
		s := described(verb, path, d)
		s.query = true
		if !thorough { // the second pass only measures the disorder, for a pipeline
			return s, s.sampleForQuery(ctx, hints)
		}
		return s, s.checkDeclared(s.passOverNode(ctx))
	case err == nil:
		if err := CheckText(path); err != nil {
			return nil, err
		}
	case setup == nil || !strings.Contains(setup.Problem, "holds no schema"):
		return nil, err
	}
	in := &sample{path: path, query: true, thorough: thorough, hints: hints, maxLines: SampleRecords, maxBytes: SampleBytes, checkRows: checkRows}
	paths := glob.Paths(path)
	for _, match := range paths {
		in.addFolders(match)
	}
	if !thorough {
		in.maxLines = QueryRecords
		in.maxBytes = queryBytes
		in.checkRows = queryCheckRows
	}
	return guessChecked(ctx, in)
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
	s, err := guess(in)
	if err != nil {
		return nil, err
	}
	return s, s.checkQueriedTopic()
}

func (s *Source) checkQueriedTopic() error {
	if s.Format == "csv" {
		s.leaveOutHeader(s.sample.head())
	}
	return s.checkRecords(s.sample)
}

// leaveOutHeader keeps a record of column names from counting as a row.
func (s *Source) leaveOutHeader(head []string) {
	d := s.sample.dialect()
	at := slices.IndexFunc(head, func(line string) bool {
		return slices.ContainsFunc(split([]string{line}, d.delimiter), func(fields []string) bool { return slices.Equal(fields, d.first) })
	})
	if !d.header || at < 0 {
		return
	}
	if i := slices.IndexFunc(s.Columns, func(c *Column) bool { return c.Type.Kind != columnar.String }); i >= 0 {
		s.NonRows, s.Filter = head[at:at+1], s.Columns[i].alwaysRead()
		s.checkNotes = []string{"the record with the names of the columns is left out"}
	} else {
		s.checkNotes = []string{"the first record gives the names of the columns, and also counts as a row, since all are text"}
	}
	s.Notes = append(s.Notes, s.checkNotes...)
}

// alwaysRead returns a condition that is always true. NonRows fail only in a column that the query reads.
func (c *Column) alwaysRead() string { return fmt.Sprintf("(%s == nil || %[1]s != nil)", c.Ref()) }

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

// Refit guesses again, with rows that did not decode in the sample. It returns nil if that changes nothing.
func (s *Source) Refit(misfits [][]byte) *Source {
	if !s.Guessed() {
		return nil
	}
	in := *s.sample
	in.records, in.elements = slices.Clip(in.records), slices.Clip(in.elements)
	in.addMisfits(s, misfits)
	next, err := guess(&in)
	same := func(a, b *Column) bool {
		return a.Name() == b.Name() && a.Type == b.Type && a.seen == b.seen && a.Digits == b.Digits &&
			a.twins == b.twins && a.strays == b.strays && a.elementKind() == b.elementKind()
	}
	if err != nil || next.Format != s.Format || next.encoding == s.encoding && maps.Equal(next.options, s.options) && slices.EqualFunc(next.Columns, s.Columns, same) {
		return nil
	}
	next.Filter = s.Filter
	next.NonRows = s.NonRows
	next.Whole = s.Whole
	next.Rows = s.Rows
	next.wrongLabels = s.wrongLabels
	next.Notes = append(next.Notes, s.checkNotes...)
	next.checkNotes = s.checkNotes
	return next
}

// Counted chooses the event time again, by the number of values that each column has in the whole input.
func (s *Source) Counted(ctx context.Context, counts map[string]int) (*Source, error) {
	in := *s.sample
	in.counts = counts
	next, err := guess(&in)
	switch {
	case err != nil:
		return nil, err
	case next.ReadsLike(s) && (s.Time == nil || !s.Time.First.IsZero()): // Refit measures no times
		*next = *s // with what its check has found
		next.sample = &in
		return next, nil
	case s.Topic != "":
		return next, next.checkQueriedTopic()
	}
	_, err = next.checkFile(ctx)
	return next, err
}

// ReadsLike reports whether two guesses have the same event time and the same options of the format.
func (s *Source) ReadsLike(other *Source) bool {
	return cmp.Or(s.Time, &Time{}).Text() == cmp.Or(other.Time, &Time{}).Text() && maps.Equal(s.options, other.options)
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
		case at < 0 && s.Format != "json":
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
