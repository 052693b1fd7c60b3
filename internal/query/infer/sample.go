package infer

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
)

// headLines is the number of lines that decide the format.
const headLines = 200

// Record is a record of a topic.
type Record struct {
	Key, Value             []byte // nil for null
	KeySchema, ValueSchema []byte // see codec.Message
	Partition              int32
	Offset, TimeMs         int64
}

// sample is the start of a topic, or of a file with a record for each line.
type sample struct {
	path, topic string
	encoding    string
	records     []Record
	named       string   // the format that the files' extension announces, or ""
	fileStarts  []int    // the index in records of each file's first line
	elements    []string // rows of JSON that an earlier guess did not fit
	whole       bool     // the input has nothing else
	query       bool
	thorough    bool // the query is to become a pipeline
	hints       Hints
	folders     folders

	counts       map[string]int // see Source.Counted
	mostlyLegacy func() bool    // if set, it judges the encoding by all lines; see recheckEncoding

	maxLines, maxBytes, checkRows int // of a file
}

func (in *sample) readFile(ctx context.Context) error {
	in.named = cmp.Or(in.hints.Format, namedFormat(in.path))
	in.encoding = cmp.Or(in.hints.Options["encoding"], in.encoding)
	if err := in.readLines(ctx); err != nil || in.encoding != "" {
		return err
	}
	in.findEncoding()
	if in.encoding != "" {
		return in.readLines(ctx)
	}
	return nil
}

func (in *sample) readLines(ctx context.Context) (err error) {
	in.records, in.fileStarts = nil, nil
	left, file := in.maxBytes, ""
	add := func(line []byte) {
		if left <= 0 || in.query && len(in.records) >= in.maxLines {
			return
		}
		line = line[:min(len(line), in.maxBytes)]
		left -= len(line)
		in.records = append(in.records, Record{Value: line})
	}
	in.whole, err = readNode(ctx, in.linesNode()+"record: {path: path}\n", "UTC", nil, func(split connectors.Split, r *connectors.Read) bool {
		if split.ID != file && r.Batch.Rows > 0 {
			in.named = cmp.Or(in.named, namedFormat(split.ID))
			file, in.fileStarts = split.ID, append(in.fileStarts, len(in.records))
		}
		if r.Batch.Rows > 0 && len(r.Record) > 0 {
			in.addFolders(r.Record[0].ValueStr(0))
		}
		for i := range r.Batch.Rows {
			add([]byte(r.Batch.Cols[0].(*array.String).Value(i)))
		}
		for _, e := range r.Errors {
			add(bytes.Clone(e.Raw))
		}
		return left > 0 && len(in.records) < in.maxLines
	})
	return err
}

// linesNode declares the files as a source of lines.
func (in *sample) linesNode() string {
	// A JSON array is often a single line.
	verb, key := verbOf(in.path)
	return verb + ": {" + key + ": " + Scalar(in.path) + ", encoding: " + Scalar(in.encoding) + ", max_line: 64MiB}\nformat: lines\n"
}

// addMisfits adds rows that s could not decode.
func (in *sample) addMisfits(s *Source, misfits [][]byte) {
	var lines [][]byte
	for _, row := range misfits {
		if s.Format == "json" && utf8.Valid(row) && isObject(string(row)) { // the sample's text can end within a row
			in.elements = append(in.elements, string(row))
		} else if s.options["rows"] == "" {
			lines = append(lines, row)
		}
	}
	in.addLines(lines)
}

func (in *sample) addLines(lines [][]byte) {
	for _, line := range lines {
		in.records = append(in.records, Record{Value: line})
	}
	in.findEncoding()
	for i := len(in.records) - len(lines); i < len(in.records); i++ { // types do not depend on the letters
		in.records[i].Value = bytes.ToValidUTF8(in.records[i].Value, []byte("?"))
	}
}

// source returns a Source that reads the input as lines.
func (in *sample) source() *Source {
	s := &Source{Path: in.path, Topic: in.topic, Format: "lines", encoding: in.encoding, options: map[string]string{}, query: in.query, sample: in}
	s.obey()
	if in.encoding != "" && !s.given("encoding") {
		s.notef("the text is not UTF-8 and is read as %s; if letters look wrong, change encoding", in.encoding)
	}
	return s
}

// head returns the lines that decide the format.
func (in *sample) head() []string { return in.lines(headLines) }

// lines returns the first n lines that are not blank.
func (in *sample) lines(n int) []string {
	var lines []string
	for _, r := range in.records {
		if len(lines) < n && len(bytes.TrimSpace(r.Value)) > 0 {
			lines = append(lines, string(r.Value))
		}
	}
	return lines
}

// isBinary reports whether at least half of the first lines have bytes that no text has.
func (in *sample) isBinary() bool {
	head := in.head()
	return 2*count(head, func(line string) bool {
		return !utf8.ValidString(line) && in.topic != "" || strings.ContainsFunc(line, func(r rune) bool { return r < '\t' })
	}) >= len(head)
}

// eachRow cuts the sample into rows as the source will with d. Each file of a pattern has its own
// header. The error is about the first file's; the check reports the others.
func (in *sample) eachRow(d codec.Decoder, visit func(row []byte)) error {
	if in.topic != "" {
		for _, r := range in.records {
			if r.Value != nil {
				visit(r.Value)
			}
		}
		return nil
	}
	for i, text := range in.files() {
		framer := codec.FramerOf(d)
		start, _, err := framer.Head(text, true)
		if err != nil && i == 0 {
			return err
		}
		for rest := text[start:]; err == nil && len(rest) > 0; {
			row, n := framer.Next(rest, len(rest), true)
			if row != nil {
				visit(row)
			}
			rest = rest[n:]
		}
	}
	return nil
}

// files returns the sampled text of each file.
func (in *sample) files() (texts [][]byte) {
	for i, r := range in.records {
		if _, starts := slices.BinarySearch(in.fileStarts, i); starts || i == 0 {
			texts = append(texts, nil)
		}
		last := len(texts) - 1
		texts[last] = append(append(texts[last], r.Value...), '\n')
	}
	return texts
}

func count[T any](all []T, is func(T) bool) (n int) {
	for _, v := range all {
		if is(v) {
			n++
		}
	}
	return n
}
