package infer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/internal/text/glob"
	"github.com/millrace/millrace/operators/columnar"
)

// SampleBytes limits the size of a sample. Only tests change it.
var SampleBytes = 8 << 20

// Limits that keep a guess to a few seconds on input of any size.
const (
	SampleRecords = 100_000   // lines or records from which to guess
	QuickRows     = 2_000_000 // rows that are surveyed or checked, unless all must be

	literalLines = 1000   // the sample of LiteralFile
	maxColumns   = 1000   // of JSON, whose keys can be data
	maxCells     = 10_000 // of CSV; as many as SQL selects
)

// The largest row of text that a guess takes.
const (
	maxRowBytes = 16 << 20
	maxRowLines = 1 << 20
)

const lookedFor = "looked for JSON objects, Debezium changes, fields separated by commas, semicolons, tabs or |, W3C logs, and log lines with a time"

// Source is a guess at the source node that reads a file, a topic or a remote system.
//
// A guesser with its own parsers would disagree with the pipeline on the first odd row. This one
// only proposes, and the real connector and decoders decide:
//
//  1. The file connector decompresses and converts the text, and the format cuts it into rows.
//  2. A column gets a type if the format's decoder accepts its values as that type.
//  3. A Survey finds what the rows beyond the sample would change, and gives the final guess.
//  4. A choice that the data leaves open, such as day or month first, is named in Findings.
type Source struct {
	// One of Path, Topic and Verb is set. Name and Options belong to Verb.
	Path, Topic, Verb string
	Name              string
	Options           []connectors.Option

	Format   string
	Columns  []*Column           // of a log: the fields that Column.Expr extracts
	Key      []string            // set if the source is a table
	Record   []connectors.Option // columns from the parts of a topic's records
	Changes  bool                // it reads the topic of a table as a stream
	Start    time.Time           // where to begin in a topic; zero for its first record
	Time     *Time               // nil if the rows have none
	Filter   string              // an expression that leaves out rows of totals, or ""
	Findings []Finding

	Rows, Failed int  // checked rows, and those of them that do not fit
	Whole        bool // a survey or the check has reached the end of the input

	Cut bool // the input has more columns than Columns

	Live bool // the query follows or reads a pipe

	encoding  string
	binary    bool              // the file is a container
	several   bool              // see connectors.Description
	maxAhead  time.Duration     // 0 if any would fail many rows
	keyFormat string            // of a topic's keys, if they give the table's
	options   map[string]string // of the format
	watch     notation.Watch

	query       bool      // the guess is for a query
	sample      *sample   // nil if the input declares its columns
	cells       []*Column // of CSV: Columns, and the fields that have neither name nor value
	header      []string  // of CSV: its names, as written
	wrongLabels []label   // those that the survey has found on rows that hold no totals
	lastTotal   int64     // the last line that has a label in place of a value
	logfmt      bool      // the lines consist of key=value pairs
	full        bool      // some column has a value in every row that was seen
}

// File guesses how to read a file of text, or the files of a pattern, and checks the guess.
func File(ctx context.Context, path string) (*Source, error) {
	s, err := guessFile(ctx, &sample{path: path, maxLines: SampleRecords, maxBytes: SampleBytes})
	if err != nil {
		return nil, err
	}
	survey, err := s.SurveyFiles(ctx, QuickRows)
	if err != nil {
		return nil, err
	}
	if s, err = survey.Guess(nil); err != nil {
		return nil, err
	}
	s = s.WithFolders(func(string) bool { return glob.HasWildcard(path) })
	return s, s.Check(ctx)
}

// guessFile reads the sample, and guesses from that alone.
func guessFile(ctx context.Context, in *sample) (*Source, error) {
	for _, path := range glob.Paths(in.path) {
		in.addFolders(path)
	}
	if err := in.readFile(ctx); errors.As(err, new(*diagnosis.Advised)) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("%w; %s", err, lookedFor)
	}
	s, err := guess(in)
	if errors.Is(err, errNoObject) && !in.whole { // the first row may be longer than the sample
		if in.maxBytes > maxRowBytes {
			return nil, fmt.Errorf("cannot read %s: %w, and have at most %d MiB", in.path, errNoObject, maxRowBytes>>20)
		}
		return guessFile(ctx, &sample{path: in.path, query: in.query, thorough: in.thorough, hints: in.hints, maxLines: maxRowLines, maxBytes: maxRowBytes + queryBytes})
	}
	if err != nil {
		if in.notUTF8 != nil && !in.isBinary() { // the likelier cause
			err = in.notUTF8
		}
		return nil, err
	}
	if err := in.checkNames(s); err != nil {
		return nil, err
	}
	_, err = s.node() // it checks the options that were given
	return s, err
}

// Topic guesses how to read a topic from its first records, and checks the guess on them.
// whole reports that the topic has no other records.
func Topic(ctx context.Context, name string, records []Record, whole bool) (*Source, error) {
	s, err := guess(&sample{topic: name, records: records, whole: whole})
	if err != nil {
		return nil, err
	}
	if s.Time == nil && s.Key == nil && !slices.ContainsFunc(records, func(r Record) bool { return r.TimeMs < 0 }) {
		s.Time = &Time{Field: s.FreeName("record_time"), ofRecord: true}
	}
	return s, s.Check(ctx)
}

// LiteralFile is like File, but takes values as they are spelled: it finds no decimals, Unix times,
// object members or log fields, reads only .csv and .tsv files as tables, and checks nothing.
func LiteralFile(ctx context.Context, path string) (*Source, error) {
	in := &sample{path: path, maxLines: literalLines, maxBytes: SampleBytes}
	err := in.readFile(ctx)
	if err != nil {
		return nil, err
	}
	s := in.source()
	switch {
	case in.isJSON():
		s.Format = "json"
		if s.Columns = objectColumns(nil, in.objects()); len(s.Columns) == 0 {
			err = errNoObject
		}
	case in.named == "csv":
		d := sniff(in.head())
		d.header = true
		err = s.readCSV(in, d)
	}
	if err != nil {
		return nil, fmt.Errorf("%s as %s: %w", path, s.Format, err)
	}
	return s, in.checkNames(s)
}

// LiteralRow returns the schema of one JSON object, with the types of LiteralFile.
func LiteralRow(text string) (*columnar.Schema, error) {
	if !isObject(text) {
		return nil, errNoObject
	}
	return (&Source{Columns: objectColumns(nil, []string{text})}).Schema()
}

// Schema returns the columns that the source decodes.
func (s *Source) Schema() (*columnar.Schema, error) {
	if s.Format == "lines" {
		return columnar.NewSchema(columnar.Column{Name: "line", Type: columnar.Type{Kind: columnar.String}})
	}
	var columns []columnar.Column
	for _, c := range s.Columns {
		columns = append(columns, columnar.Member(c.Type, c.Path...))
	}
	return columnar.NewSchema(columns...)
}

// FreeName returns name, extended until no column or object has it.
func (s *Source) FreeName(name string) string {
	for s.hasMember(name) {
		name += "_"
	}
	return name
}

func guess(in *sample) (*Source, error) {
	s := in.source()
	if err := s.readSample(in); err != nil {
		return nil, s.unreadable(err)
	}
	for _, c := range s.Columns {
		c.Digits = s.hasOnlyDigits(c)
		c.twins = c.hasTwins()
		s.full = s.full || !c.Type.Nullable
		c.Type.Nullable = c.Type.Nullable || in.query
	}
	return s, nil
}

// readSample chooses the format, from the most distinctive to the least.
func (s *Source) readSample(in *sample) error {
	head := in.head()
	switch {
	case len(head) == 0:
		return errors.New("it is empty")
	case in.isBinary() && in.topic == "" && s.encoding == "":
		return &diagnosis.Advised{Kind: diagnosis.NotUTF8, Cause: errors.New("it is binary data, or text in an encoding such as utf-16le or utf-16be"),
			Value: "NAME", Advice: "name its encoding at the source, as in encoding: NAME"}
	case in.isBinary():
		return errors.New("it is binary data, not text")
	case in.isJSON():
		return s.readJSON(in)
	}
	d := in.dialect()
	if in.named == "lines" || in.named != "csv" && !d.convincing() {
		s.readLog(in)
		return nil
	}
	if err := s.readCSV(in, d); err != nil {
		return err
	}
	s.dropStrays()
	s.findNumbers()
	s.findTimes()
	if d.w3c && s.Time != nil { // its standard prescribes UTC
		s.Time.Local = false
	}
	s.noteHeader(d)
	return nil
}

func (s *Source) unreadable(cause error) error {
	name := cmp.Or(s.Path, s.Name, "topic "+s.Topic)
	if s.binary || s.Verb != "" {
		return fmt.Errorf("cannot read %s: %w", name, cause)
	}
	return fmt.Errorf("cannot read %s: %w; %s", name, cause, lookedFor)
}

// namedFormat returns the format that a file's extension announces, or "".
func namedFormat(path string) string {
	switch extension(path) {
	case ".json", ".jsonl", ".ndjson":
		return "json"
	case ".csv", ".tsv":
		return "csv"
	}
	return ""
}

// extension returns a file's extension in lower case, apart from that of its compression.
func extension(path string) string {
	name := strings.ToLower(path)
	for _, compressed := range []string{".gz", ".zst", ".bz2"} {
		name = strings.TrimSuffix(name, compressed)
	}
	return filepath.Ext(name)
}
